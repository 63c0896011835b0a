package cis

import (
	"bytes"
	"context"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/rest"

	"skiff/internal/pki"
	"skiff/server/config"
)

// TestControls checks that all controls of the benchmark exist once, in order.
func TestControls(t *testing.T) {
	sections := map[string]int{
		"1.1": 21, "1.2": 30, "1.3": 7, "1.4": 2, "2": 7, "3.1": 3, "3.2": 2, "4.1": 10, "4.2": 14, "4.3": 1, "5.1": 13, "5.2": 12, "5.3": 2, "5.4": 2, "5.5": 1, "5.6": 4,
	}
	seen := map[string]int{}
	for _, c := range controls() {
		section, number, _ := cutLast(c.id)
		seen[section]++
		if number != seen[section] {
			t.Errorf("%s is number %d of its section", c.id, seen[section])
		}
	}
	for section, n := range sections {
		if seen[section] != n {
			t.Errorf("section %s has %d controls, not %d", section, seen[section], n)
		}
	}
}

func cutLast(id string) (section string, number int, err error) {
	i := strings.LastIndexByte(id, '.')
	for _, digit := range id[i+1:] {
		number = 10*number + int(digit-'0')
	}
	return id[:i], number, nil
}

func TestFiles(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "key")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	at := func(*Target) string { return filepath.Join(dir, "*") }
	if f := mode(0o600, at)(t.Context(), nil); f.status != Pass {
		t.Errorf("%+v", f)
	}
	if err := os.Chmod(file, 0o640); err != nil {
		t.Fatal(err)
	}
	if f := mode(0o600, at)(t.Context(), nil); f.status != Fail || f.do != "chmod 0600 "+file {
		t.Errorf("%+v", f)
	}
	if f := mode(0o600, func(*Target) string { return dir + "/none" })(t.Context(), nil); f.status != NotApplicable {
		t.Errorf("%+v", f)
	}
}

// target returns a cluster with some objects, without a server.
func target(t *testing.T) *Target {
	role := func(name string, r rbacv1.PolicyRule) *rbacv1.ClusterRole {
		return &rbacv1.ClusterRole{Name: name, Rules: []rbacv1.PolicyRule{r}}
	}
	bind := func(role, kind, name string) *rbacv1.ClusterRoleBinding {
		return &rbacv1.ClusterRoleBinding{
			Name: role + "-" + name, RoleRef: rbacv1.RoleRef{Kind: "ClusterRole", Name: role}, Subjects: []rbacv1.Subject{{Kind: kind, Name: name}},
		}
	}
	tgt := &Target{DataDir: t.TempDir(), Client: fake.NewClientset(
		role("reader", rbacv1.PolicyRule{Verbs: []string{"get"}, APIGroups: []string{""}, Resources: []string{"secrets"}}),
		role("named", rbacv1.PolicyRule{Verbs: []string{"get"}, APIGroups: []string{""}, Resources: []string{"secrets"}, ResourceNames: []string{"one"}}),
		role("all", rbacv1.PolicyRule{Verbs: []string{"*"}, APIGroups: []string{"*"}, Resources: []string{"*"}}),
		bind("reader", "User", "alice"), bind("named", "User", "bob"), bind("all", "Group", "system:masters"),
		&corev1.Secret{Namespace: "a", Name: "s", Data: map[string][]byte{"k": []byte("0123456789abcdef")}},
		&corev1.ConfigMap{Namespace: "default", Name: "kube-root-ca.crt"},
	)}
	tgt.Open(t.Context())
	tgt.settings = func() (config.Settings, error) {
		return config.Settings{Flags: map[string]string{"audit-log-maxage": "7"}}, nil
	}
	return tgt
}

func TestRights(t *testing.T) {
	tgt := target(t)
	if f := may("", "secrets", "get")(t.Context(), tgt); f.status != Warn || f.found != "User alice by ClusterRoleBinding reader-alice" {
		t.Errorf("%+v", f)
	}
	if f := may("", "pods", "create")(t.Context(), tgt); f.status != Pass {
		t.Errorf("%+v", f)
	}
}

func TestFlags(t *testing.T) {
	tgt := target(t)
	if f := atLeast("audit-log-maxage", 30)(t.Context(), tgt); f.status != Fail || f.do != "--audit-log-maxage=30" {
		t.Errorf("%+v", f)
	}
}

// TestEncrypted checks that a search which finds nothing at all does not count as a pass.
func TestEncrypted(t *testing.T) {
	tgt := target(t)
	if err := os.Mkdir(tgt.in("store"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		text string
		want Status
	}{{"", Warn}, {"skiff.internal/", Pass}, {"skiff.internal/ 0123456789abcdef", Fail}} {
		text := append(bytes.Repeat([]byte{0}, 1<<20-8), tt.text...) // across the parts that are read
		if err := os.WriteFile(tgt.in("store", "journal"), text, 0o600); err != nil {
			t.Fatal(err)
		}
		if f := encrypted(context.Background(), tgt); f.status != tt.want {
			t.Errorf("%q: %+v", tt.text, f)
		}
	}
}

// TestRootCA checks that pods can verify the server with any of the CAs in their config map.
func TestRootCA(t *testing.T) {
	api := httptest.NewTLSServer(http.NotFoundHandler())
	defer api.Close()
	own := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw}))
	authorities, err := pki.Open(pki.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	other := string(authorities.Server.PEM())
	for _, tt := range []struct {
		trusted string
		want    Status
	}{{own, Pass}, {other + own, Pass}, {other, Fail}, {"", Fail}} {
		tgt := target(t)
		tgt.Config = &rest.Config{Host: api.URL}
		cm := &corev1.ConfigMap{Namespace: "default", Name: "kube-root-ca.crt", Data: map[string]string{"ca.crt": tt.trusted}}
		if _, err := tgt.Client.CoreV1().ConfigMaps("default").Update(t.Context(), cm, metav1.UpdateOptions{}); err != nil {
			t.Fatal(err)
		}
		if f := rootCA(t.Context(), tgt); f.status != tt.want {
			t.Errorf("%q: %+v", tt.trusted, f)
		}
	}
}
