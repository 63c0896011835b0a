package provider

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const config = `
apiVersion: kubelet.config.k8s.io/v1
kind: CredentialProviderConfig
providers:
- name: cloud
  apiVersion: credentialprovider.kubelet.k8s.io/v1
  matchImages: ["*.cloud.example"]
  defaultCacheDuration: 1h
  args: [get]
  env: [{name: PASSWORD, value: s3cret}]
`

// script answers with a new user name each time, and writes the request to a file.
const script = `#!/bin/sh
cd "$(dirname "$0")"
cat >request
echo x >>runs
n=$(wc -l <runs)
[ "$1" = get ] || exit 1
echo '{"apiVersion":"credentialprovider.kubelet.k8s.io/v1","kind":"CredentialProviderResponse","cacheKeyType":"Registry","auth":{"*.cloud.example":{"username":"user'$n'","password":"'$PASSWORD'"}}}'
`

func load(t *testing.T, config, script string) (*Providers, string, error) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"config.yaml": config, "cloud": script} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	p, err := Load(filepath.Join(dir, "config.yaml"), dir)
	return p, dir, err
}

func matches(pattern string) bool { return pattern == "*.cloud.example" }

func TestAuths(t *testing.T) {
	p, dir, err := load(t, config, script)
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		image, user string
		matches     Matcher
	}{
		{"eu.cloud.example/app", "user1", matches},
		{"eu.cloud.example/other", "user1", matches},
		{"us.cloud.example/app", "user2", matches},
		{"docker.io/library/app", "", func(string) bool { return false }},
	} {
		auths, err := p.Auths(t.Context(), step.image, step.matches)
		if got := auths["*.cloud.example"]; err != nil || got.Username != step.user || step.user != "" && got.Password != "s3cret" {
			t.Errorf("%s: %+v, %v; want %s", step.image, auths, err, step.user)
		}
	}
	request, err := os.ReadFile(filepath.Join(dir, "request"))
	if err != nil || string(request) != `{"kind":"CredentialProviderRequest","apiVersion":"credentialprovider.kubelet.k8s.io/v1","image":"us.cloud.example/app"}` {
		t.Errorf("request %s, %v", request, err)
	}
}

// TestCacheExpires checks that answers are used for as long as the plugin or the configuration says.
func TestCacheExpires(t *testing.T) {
	p, _, err := load(t, config, script)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		c := p.list[0]
		c.cache["eu.cloud.example"] = answer{expires: time.Now().Add(time.Hour)}
		time.Sleep(time.Hour - time.Second)
		if _, err := c.auths(t.Context(), "eu.cloud.example/app"); err != nil || len(c.cache) != 1 {
			t.Errorf("before the end: %v, %v", c.cache, err)
		}
		time.Sleep(time.Second)
		c.path = "/nothing"
		if _, err := c.auths(t.Context(), "eu.cloud.example/app"); err == nil || len(c.cache) != 0 {
			t.Errorf("after the end: %v, %v", c.cache, err)
		}
	})
}

func TestErrors(t *testing.T) {
	for _, test := range []struct{ name, old, new, script, want string }{
		{"unknown field", "args:", "arg:", script, "arg"},
		{"other kind", "CredentialProviderConfig", "KubeletConfiguration", script, "kind CredentialProviderConfig"},
		{"path as a name", "name: cloud", "name: ../cloud", script, "not a valid file name"},
		{"missing program", "name: cloud", "name: sun", script, "no such file"},
		{"tokens", "args: [get]", "tokenAttributes: {serviceAccountTokenAudience: a, cacheType: Token, requireServiceAccount: true}", script, "tokenAttributes is not supported"},
		{"failing program", "", "", "#!/bin/sh\necho no network >&2; exit 3\n", "credential provider cloud: exit status 3: no network"},
		{"nonsense", "", "", "#!/bin/sh\necho password\n", "not a CredentialProviderResponse"},
		{"endless output", "", "", "#!/bin/sh\nwhile :; do echo 0123456789012345678901234567890123456789012345678901234567890123456789; done\n", "more than 1048576 bytes"},
	} {
		t.Run(test.name, func(t *testing.T) {
			p, _, err := load(t, strings.Replace(config, test.old, test.new, 1), test.script)
			if err == nil {
				_, err = p.Auths(t.Context(), "eu.cloud.example/app", matches)
			}
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("error %v, want %q", err, test.want)
			}
		})
	}
}
