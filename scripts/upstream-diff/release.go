package main

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

// item is something that a release has, such as {"field", "core/v1 PodSpec.hostname"}.
type item struct{ class, name string }

func (i item) String() string { return i.class + " " + i.name }

// facts describes items. Two releases differ where the descriptions do.
type facts map[item]string

// release is a version of Kubernetes.
type release struct {
	facts facts
	// gates has the feature gates that a field is marked with.
	gates map[item][]string
}

func readRelease(open modules) (release, error) {
	r := release{facts{}, map[item][]string{}}
	oracle, err := open(oracleModule)
	if err != nil {
		return r, err
	}
	for _, read := range []func(fs.FS) error{r.facts.readGates, r.facts.readResources, r.facts.readRoles} {
		if err := read(oracle); err != nil {
			return r, fmt.Errorf("%s: %w", oracleModule, err)
		}
	}
	return r, r.readLibraries(open, oracle)
}

// eachFile calls read for the files that match a pattern. It fails if there are none, so that
// what upstream has moved does not look as if it had been removed.
func eachFile(files fs.FS, pattern string, read func(name string, text []byte) error) error {
	names, err := fs.Glob(files, pattern)
	if err != nil || len(names) == 0 {
		return fmt.Errorf("no file matches %s", pattern)
	}
	for _, name := range names {
		text, err := fs.ReadFile(files, name)
		if err == nil {
			err = read(name, text)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// readGates describes each gate by its newest stage and default, such as "beta/on".
func (f facts) readGates(oracle fs.FS) error {
	return eachFile(oracle, "test/compatibility_lifecycle/reference/versioned_feature_list.yaml", func(_ string, text []byte) error {
		var gates []struct {
			Name           string
			VersionedSpecs []struct {
				Default    bool
				PreRelease string
			}
		}
		if err := yaml.Unmarshal(text, &gates); err != nil {
			return err
		}
		for _, g := range gates {
			if len(g.VersionedSpecs) == 0 {
				return fmt.Errorf("the gate %q has no versionedSpecs", g.Name)
			}
			spec, state := g.VersionedSpecs[len(g.VersionedSpecs)-1], "/off"
			if spec.Default {
				state = "/on"
			}
			f[item{"gate", g.Name}] = strings.ToLower(spec.PreRelease) + state
		}
		return nil
	})
}

// readResources describes each resource and subresource by its kind. Upstream records its
// discovery documents with all versions and gates turned on.
func (f facts) readResources(oracle fs.FS) error {
	return eachFile(oracle, "api/discovery/*__v*.json", func(_ string, text []byte) error {
		var list metav1.APIResourceList
		err := yaml.Unmarshal(text, &list)
		for _, r := range list.APIResources {
			f[item{"resource", list.GroupVersion + " " + r.Name}] = r.Kind
		}
		return err
	})
}

// roleOrBinding is any of the four kinds.
type roleOrBinding struct {
	metav1.ObjectMeta `json:"metadata"`
	Rules             []rbacv1.PolicyRule `json:"rules"`
	RoleRef           rbacv1.RoleRef      `json:"roleRef"`
	Subjects          []rbacv1.Subject    `json:"subjects"`
}

// readRoles reads the roles and bindings that upstream creates with its default gates.
func (f facts) readRoles(oracle fs.FS) error {
	for _, pattern := range []string{"*-roles.yaml", "*-role-bindings.yaml"} {
		err := eachFile(oracle, "plugin/pkg/auth/authorizer/rbac/bootstrappolicy/testdata/"+pattern, func(_ string, text []byte) error {
			var list struct{ Items []roleOrBinding }
			err := yaml.Unmarshal(text, &list)
			for _, o := range list.Items {
				f.addPolicy(o)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// addPolicy describes each target of a role by its verbs, however these are spread over
// rules, and each subject of a binding by its role.
func (f facts) addPolicy(o roleOrBinding) {
	name := strings.TrimPrefix(o.Namespace+"/"+o.Name, "/")
	for _, s := range o.Subjects {
		f[item{"binding", name + " " + s.Kind + " " + strings.TrimPrefix(s.Namespace+"/"+s.Name, "/")}] = o.RoleRef.Kind + " " + o.RoleRef.Name
	}
	for _, rule := range o.Rules {
		for _, target := range targets(rule) {
			i := item{"role", name + " " + target}
			verbs := append(strings.Fields(f[i]), rule.Verbs...)
			slices.Sort(verbs)
			f[i] = strings.Join(slices.Compact(verbs), " ")
		}
	}
}

// targets returns what a rule is about: URLs, RESOURCE.GROUP, or RESOURCE.GROUP[NAME].
func targets(rule rbacv1.PolicyRule) []string {
	all := slices.Clone(rule.NonResourceURLs)
	for _, group := range rule.APIGroups {
		for _, resource := range rule.Resources {
			target := strings.TrimSuffix(resource+"."+group, ".")
			if len(rule.ResourceNames) == 0 {
				all = append(all, target)
			}
			for _, name := range rule.ResourceNames {
				all = append(all, target+"["+name+"]")
			}
		}
	}
	return all
}
