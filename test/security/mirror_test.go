package security

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"skiff/test/e2e/host"
)

// TestMirror pulls an image of a registry that cannot be reached from a mirror, which is configured with
// the example in docs/guides/images.md.
func TestMirror(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/guides/images.md")
	if err != nil {
		t.Fatal(err)
	}
	example := regexp.MustCompile("(?s)```text\n(server = .*?)```").FindSubmatch(page)
	if example == nil {
		t.Fatal("docs/guides/images.md has no example of hosts.toml")
	}
	h := host.New(t, host.Config{})
	mirror := privateRegistry(t, h, "", "")
	text := strings.Replace(string(example[1]), "https://mirror.example:5000", "http://"+mirror, 1)
	if text == string(example[1]) {
		t.Fatalf("the example has no mirror:\n%s", text)
	}
	configure(t, h, "docker.io", "hosts.toml", []byte(text))
	h.Start()
	h.Kubectl("run", "box", "--image=private/box:v1", "--", "sleep", "1000")
	h.Kubectl("wait", "--for=condition=Ready", "pod/box", "--timeout=60s")
}
