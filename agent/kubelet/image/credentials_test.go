package image

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// dockerSecret returns a Secret with the given entries in a config.json.
func dockerSecret(name, auths string) *corev1.Secret {
	s := &corev1.Secret{Type: corev1.SecretTypeDockerConfigJson, Data: map[string][]byte{corev1.DockerConfigJsonKey: []byte(`{"auths": ` + auths + `}`)}}
	s.Namespace, s.Name, s.UID = "shop", name, types.UID("uid-of-"+name)
	return s
}

// TestServers checks registry names as written by users, `docker login` and `kubectl create
// secret`.
func TestServers(t *testing.T) {
	const digest = "@sha256:0123456789012345678901234567890123456789012345678901234567890123"
	for _, tt := range []struct{ entry, images, others string }{
		{"https://index.docker.io/v1/", "busybox library/busybox docker.io/library/busybox:1 team/app index.docker.io/team/app", "registry.example.org/busybox localhost:5000/busybox"},
		{"index.docker.io", "busybox team/app", "x.org/a"},
		{"docker.io", "busybox team/app docker.io/team/app", "x.org/a"},
		{"https://registry-1.docker.io/v2/", "busybox", "x.org/a"},
		{"docker.io/team", "team/app", "busybox"},
		{"registry.example.org", "registry.example.org/a registry.example.org/a/b:v1 registry.example.org/a" + digest, "registry.example.org:5000/a x.registry.example.org/a example.org/a"},
		{"registry.example.org/", "registry.example.org/a", "example.org/a"},
		{"https://registry.example.org", "registry.example.org/a", "example.org/a"},
		{"https://registry.example.org/v2/", "registry.example.org/a", "example.org/a"},
		{"https://registry.example.org/v1", "registry.example.org/a", "example.org/a"},
		{"http://registry.example.org:5000", "registry.example.org:5000/a", "registry.example.org/a"},
		{"127.0.0.1:5000", "127.0.0.1:5000/a", "127.0.0.1:5001/a"},
		{"localhost:5000", "localhost:5000/a", "localhost/a"},
		{"registry.example.org/team", "registry.example.org/team/app registry.example.org/team", "registry.example.org/other"},
		{"https://registry.example.org/team/", "registry.example.org/team/app", "registry.example.org/teams/app registry.example.org/team"},
		{"registry.example.org/v2/team", "registry.example.org/team/app", "registry.example.org/other"},
		{"*.example.org", "a.example.org/x", "example.org/x a.b.example.org/x a.example.org:5000/x"},
		{"*.*.example.org:5000/team", "a.b.example.org:5000/team/x", "a.example.org:5000/team/x a.b.example.org:5000/x"},
		{"", "", "busybox x.org/a"},
		{"https://", "", "busybox x.org/a"},
		{"[", "", "busybox x.org/a"},
	} {
		entry, err := json.Marshal(tt.entry)
		if err != nil {
			t.Fatal(err)
		}
		secret := dockerSecret("s", "{"+string(entry)+`: {"username": "u", "password": "p"}}`)
		for list, want := range map[string]int{tt.images: 1, tt.others: 0} {
			for image := range strings.FieldsSeq(list) {
				got := lookup(image, []*corev1.Secret{secret})
				if len(got) != want {
					t.Errorf("%q for %s: %d credentials, want %d", tt.entry, image, len(got), want)
				}
				for _, c := range got {
					if c.auth.Username != "u" || c.auth.Password != "p" || c.auth.ServerAddress != "" {
						t.Errorf("%q for %s: %v", tt.entry, image, c.auth)
					}
				}
			}
		}
	}
}

// TestEntries checks the credentials of an entry.
func TestEntries(t *testing.T) {
	for entry, want := range map[string]string{
		`{"auth": "dTpw"}`:     "u p ",
		`{"auth": "dTpwdw=="}`: "u pw ", // as written by Docker
		`{"auth": "dTpwdw"}`:   "u pw ", // without padding
		`{"auth": "dTpwOnc="}`: "u p:w ",
		`{"auth": "dTpw", "username": "v", "password": "q"}`: "u p ",
		`{"username": "v", "password": "q", "email": "v@x"}`: "v q ",
		`{"auth": "dG9rZW46", "identitytoken": "t"}`:         "  t",
		`{"auth": "!"}`:    "none",
		`{}`:               "none", // credsStore
		`{"auth": "dQ=="}`: "none", // no colon
		`{"username": "` + strings.Repeat("u", 9) + `", "auth": "  "}`: "none",
	} {
		got := "none"
		for _, c := range lookup("x.org/a", []*corev1.Secret{dockerSecret("s", `{"x.org": `+entry+`}`)}) {
			got = c.auth.Username + " " + c.auth.Password + " " + c.auth.IdentityToken
		}
		if got != want {
			t.Errorf("%s: %q, want %q", entry, got, want)
		}
	}
}

// TestOrder checks that the longest path comes first, and then the pod's order of secrets.
func TestOrder(t *testing.T) {
	one := dockerSecret("one", `{"registry.example.org": {"username": "any", "password": "p"}, "registry.example.org/team": {"username": "team", "password": "p"}}`)
	two := dockerSecret("two", `{"https://registry.example.org/v2/": {"username": "second", "password": "p"}, "*.example.org": {"username": "wild", "password": "p"}}`)
	old := &corev1.Secret{Type: corev1.SecretTypeDockercfg, Data: map[string][]byte{corev1.DockerConfigKey: []byte(`{"old.org": {"username": "old", "password": "p"}}`)}}
	broken := &corev1.Secret{Type: corev1.SecretTypeDockerConfigJson, Data: map[string][]byte{corev1.DockerConfigJsonKey: []byte(`{`)}}
	for image, want := range map[string]string{
		"registry.example.org/team/app:v1": "team any second wild", "registry.example.org/other": "any second wild", "old.org/x": "old", "Not An Image": "",
	} {
		var users []string
		for _, c := range lookup(image, []*corev1.Secret{broken, one, two, old}) {
			users = append(users, c.auth.Username)
		}
		if got := strings.Join(users, " "); got != want {
			t.Errorf("credentials for %s: %q, want %q", image, got, want)
		}
	}
}

// TestManyCredentials names a Secret with 15,000 entries for one registry 200 times.
func TestManyCredentials(t *testing.T) {
	var entries []string
	for i := range 15_000 {
		entries = append(entries, fmt.Sprintf(`"h.x#%d":{"username":"a"}`, i))
	}
	secrets := slices.Repeat([]*corev1.Secret{dockerSecret("many", "{"+strings.Join(entries, ",")+"}")}, 200)
	var found int
	if allocations := testing.AllocsPerRun(1, func() { found = len(lookup("h.x/a", secrets)) }); found != maxCredentials || allocations > 2e6 {
		t.Errorf("%d credentials, %.0f allocations", found, allocations)
	}
}
