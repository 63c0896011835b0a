package rbac

import (
	"cmp"
	"fmt"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apiserver/pkg/authentication/serviceaccount"
	"k8s.io/apiserver/pkg/authentication/user"
)

// subjectIndex is the name of the index of bindings by subject. Its keys have the form
// "namespace|kind:name", with an empty namespace for ClusterRoleBindings.
const subjectIndex = "rbac.subject"

const (
	userKey    = "u:"
	groupKey   = "g:"
	accountKey = "s:" // followed by the user name of a service account
)

func subjectKeys(namespace string, subjects []rbacv1.Subject) []string {
	keys := make([]string, 0, len(subjects))
	for i := range subjects {
		if k := subjectKey(&subjects[i], namespace); k != "" {
			keys = append(keys, namespace+"|"+k)
		}
	}
	return keys
}

// subjectKey returns "" for a subject that cannot match any user.
func subjectKey(s *rbacv1.Subject, namespace string) string {
	switch s.Kind {
	case rbacv1.UserKind:
		return userKey + s.Name
	case rbacv1.GroupKind:
		return groupKey + s.Name
	case rbacv1.ServiceAccountKind:
		if s.Namespace != "" {
			namespace = s.Namespace
		}
		if namespace != "" {
			return accountKey + serviceaccount.MakeUsername(namespace, s.Name)
		}
	}
	return ""
}

func roleBindingSubjects(obj any) ([]string, error) {
	b, ok := obj.(*rbacv1.RoleBinding)
	if !ok {
		return nil, nil
	}
	return subjectKeys(b.Namespace, b.Subjects), nil
}

func clusterRoleBindingSubjects(obj any) ([]string, error) {
	b, ok := obj.(*rbacv1.ClusterRoleBinding)
	if !ok {
		return nil, nil
	}
	return subjectKeys("", b.Subjects), nil
}

// grant is the permission that a user has through one binding.
type grant struct {
	kind, name string // of the binding
	namespace  string // of the binding, "" if it has none
	ref        rbacv1.RoleRef
	subject    rbacv1.Subject
	rules      []rbacv1.PolicyRule
}

// String returns upstream's description of the grant for reasons.
func (g grant) String() string {
	name := g.subject.Name
	if g.subject.Kind == rbacv1.ServiceAccountKind {
		ns := cmp.Or(g.subject.Namespace, g.namespace)
		name += "/" + ns
	}
	binding := g.name
	if g.namespace != "" {
		binding += "/" + g.namespace
	}
	return fmt.Sprintf("%s %q of %s %q to %s %q", g.kind, binding, g.ref.Kind, g.ref.Name, g.subject.Kind, name)
}

// visit calls f for each grant that u has in the namespace, and for each role that cannot be
// resolved, until f returns false. Cluster-wide grants come first.
func (a *Authorizer) visit(u user.Info, namespace string, f func(grant, error) bool) {
	if u == nil {
		return
	}
	keys := keysOf(u)
	for _, k := range keys {
		for _, obj := range a.lookup("|" + k) {
			b, ok := obj.(*rbacv1.ClusterRoleBinding)
			if !ok {
				continue
			}
			if !a.resolve(grant{kind: "ClusterRoleBinding", name: b.Name, ref: b.RoleRef, subject: find(b.Subjects, k, "")}, f) {
				return
			}
		}
	}
	if namespace == "" {
		return
	}
	// A tenant can bind a role with many rules many times.
	seen := map[rbacv1.RoleRef]bool{}
	for _, k := range keys {
		for _, obj := range a.lookup(namespace + "|" + k) {
			b, ok := obj.(*rbacv1.RoleBinding)
			if !ok || seen[b.RoleRef] {
				continue
			}
			seen[b.RoleRef] = true
			if !a.resolve(grant{kind: "RoleBinding", name: b.Name, namespace: namespace, ref: b.RoleRef, subject: find(b.Subjects, k, namespace)}, f) {
				return
			}
		}
	}
}

func (a *Authorizer) resolve(g grant, f func(grant, error) bool) bool {
	rules, err := a.RoleRules(g.ref, g.namespace)
	if err != nil {
		return f(grant{}, err)
	}
	g.rules = rules
	return f(g, nil)
}

func keysOf(u user.Info) []string {
	groups := u.GetGroups()
	keys := make([]string, 0, len(groups)+2)
	keys = append(keys, userKey+u.GetName())
	if strings.HasPrefix(u.GetName(), serviceaccount.ServiceAccountUsernamePrefix) {
		keys = append(keys, accountKey+u.GetName())
	}
	for _, g := range groups {
		keys = append(keys, groupKey+g)
	}
	return keys
}

// lookup returns the bindings for an index key. Keys without a namespace refer to
// ClusterRoleBindings.
func (a *Authorizer) lookup(key string) []any {
	indexer := a.bindings
	if key[0] == '|' {
		indexer = a.clusterRoleBindings
	}
	// ByIndex only fails for an unknown index.
	objs, _ := indexer.ByIndex(subjectIndex, key)
	return objs
}

func find(subjects []rbacv1.Subject, key, namespace string) rbacv1.Subject {
	for i := range subjects {
		if subjectKey(&subjects[i], namespace) == key {
			return subjects[i]
		}
	}
	return rbacv1.Subject{}
}
