package cis

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/server/config"
)

// Target is the server and the cluster to check.
type Target struct {
	// DataDir, Kubeconfig and ConfigFile are the server's paths.
	DataDir, Kubeconfig, ConfigFile string
	// Config connects to the API server with an administrator's credentials.
	Config *rest.Config
	Client kubernetes.Interface

	settings   func() (config.Settings, error)
	roles      func() (*roles, error)
	pods       func() ([]corev1.Pod, error)
	namespaces func() ([]string, error)
}

// roles are the cluster's roles and their bindings.
type roles struct {
	rules    map[string][]rbacv1.PolicyRule // by "namespace/name" of the role
	bindings []binding
}

type binding struct {
	name, role string
	subjects   []rbacv1.Subject
	// builtIn is set for the default bindings of RBAC.
	builtIn bool
}

// Open prepares a target, so that data that several controls need is read only once.
func (t *Target) Open(ctx context.Context) *Target {
	t.settings = sync.OnceValues(func() (s config.Settings, err error) {
		result := t.Client.Discovery().RESTClient().Get().AbsPath(config.SettingsPath).Do(ctx)
		if err := result.Error(); err != nil { // unlike that of DoRaw, it has the server's message
			return s, fmt.Errorf("get the server's settings: %w", err)
		}
		b, err := result.Raw()
		if err != nil {
			return s, err
		}
		return s, json.Unmarshal(b, &s)
	})
	t.roles = sync.OnceValues(func() (*roles, error) { return t.readRoles(ctx) })
	t.pods = sync.OnceValues(func() ([]corev1.Pod, error) {
		list, err := t.Client.CoreV1().Pods("").List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, err
		}
		return list.Items, nil
	})
	t.namespaces = sync.OnceValues(func() (names []string, err error) {
		list, err := t.Client.CoreV1().Namespaces().List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, err
		}
		for _, n := range list.Items {
			if !strings.HasPrefix(n.Name, "kube-") {
				names = append(names, n.Name)
			}
		}
		return names, nil
	})
	return t
}

// Check returns an error if the server does not show its settings, because the credentials are not an
// administrator's. Some controls would pass then only because everything is refused.
func (t *Target) Check() error {
	_, err := t.settings()
	return err
}

func (t *Target) readRoles(ctx context.Context) (*roles, error) {
	c, all := t.Client.RbacV1(), metav1.ListOptions{}
	r := &roles{rules: map[string][]rbacv1.PolicyRule{}}
	clusterRoles, err := c.ClusterRoles().List(ctx, all)
	if err != nil {
		return nil, err
	}
	for _, o := range clusterRoles.Items {
		r.rules["/"+o.Name] = o.Rules
	}
	namespaced, err := c.Roles("").List(ctx, all)
	if err != nil {
		return nil, err
	}
	for _, o := range namespaced.Items {
		r.rules[o.Namespace+"/"+o.Name] = o.Rules
	}
	clusterBindings, err := c.ClusterRoleBindings().List(ctx, all)
	if err != nil {
		return nil, err
	}
	for _, o := range clusterBindings.Items {
		r.bindings = append(r.bindings, binding{"ClusterRoleBinding " + o.Name, "/" + o.RoleRef.Name, o.Subjects, builtIn(o.Labels)})
	}
	bindings, err := c.RoleBindings("").List(ctx, all)
	if err != nil {
		return nil, err
	}
	for _, o := range bindings.Items {
		role := "/" + o.RoleRef.Name
		if o.RoleRef.Kind == "Role" {
			role = o.Namespace + role
		}
		r.bindings = append(r.bindings, binding{"RoleBinding " + o.Namespace + "/" + o.Name, role, o.Subjects, builtIn(o.Labels)})
	}
	return r, nil
}

func builtIn(labels map[string]string) bool {
	return labels["kubernetes.io/bootstrapping"] == "rbac-defaults"
}

// in returns a path in the data directory.
func (t *Target) in(elements ...string) string {
	return filepath.Join(append([]string{t.DataDir}, elements...)...)
}

// flag returns the value of a flag of the running server; ok is false if there is no such flag.
func (t *Target) flag(name string) (value string, ok bool, err error) {
	s, err := t.settings()
	if err != nil {
		return "", false, err
	}
	value, ok = s.Flags[name]
	return value, ok, nil
}

// get sends a GET request with the administrator's credentials, a token, or neither, and returns
// the status code.
func (t *Target) get(ctx context.Context, url string, admin bool, token string) (code int, err error) {
	config := rest.AnonymousClientConfig(t.Config)
	if admin {
		config = rest.CopyConfig(t.Config)
	}
	if token != "" {
		config.BearerToken = token
	}
	if !strings.HasPrefix(url, "https://") {
		url = strings.TrimSuffix(t.Config.Host, "/") + url
	} else { // a node's API; another control checks its certificate
		config.TLSClientConfig = rest.TLSClientConfig{Insecure: true, CertData: config.CertData, KeyData: config.KeyData}
	}
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		return 0, err
	}
	defer client.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return 0, err
	}
	return resp.StatusCode, resp.Body.Close()
}
