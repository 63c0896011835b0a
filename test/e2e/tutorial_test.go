package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"skiff/test/container"
	"skiff/test/e2e/host"
	"skiff/test/image"
)

var (
	// shellBlock matches the commands of a page. Its groups are " others", if they are not for the
	// first box, and the text.
	shellBlock = regexp.MustCompile("(?s)```sh( others)?\n(.*?)```")
	joinToken  = regexp.MustCompile(`(?m)^skiff\.\w+\.\w+\.\w+$`)
)

// TestTutorial runs the commands of the tutorial on three empty boxes. Only the build is left out.
func TestTutorial(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	var boxes []*installable
	for i := range 3 {
		b := newInstallable(t, container.Systemd, lan)
		b.must("hostname", fmt.Sprint("box", i+1))
		boxes = append(boxes, b)
	}
	first := boxes[0]
	first.must("sh", "-c", "mkdir /root/bin && mv /root/skiff /root/bin")
	first.Install(exampleImages(t), "/root/bin/example/"+runtime.GOARCH+"/images.tar.gz")

	var out string
	for _, block := range shellBlocks(t, "docs/getting-started/tutorial.md") {
		script := "cd /root\n" + strings.ReplaceAll(block[2], "ADDRESS", first.host.Addr.String())
		if block[1] == "" {
			out = first.must("bash", "-eo", "pipefail", "-c", script)
			continue
		}
		tokens := joinToken.FindAllString(out, -1)
		if len(tokens) != 2 {
			t.Fatalf("the previous step does not print two tokens:\n%s", out)
		}
		for i, b := range boxes[1:] {
			b.must("bash", "-ec", strings.ReplaceAll(script, "=TOKEN", "="+tokens[i]))
		}
	}
	for _, want := range []string{`box1 +Ready `, `box2 +Ready `, `box3 +Ready `, `box2 +192\.0\.2\.2:6443 `, `box3 +192\.0\.2\.3:6443 `, `buy milk$`} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("the last step does not print %q:\n%s", want, out)
		}
	}
	first.must("skiff", "backup", "verify", "/root/cluster.skiff")
	if data := first.must("skiff", "volume", "restore", "default/notes", "--file", "notes.json"); !strings.Contains(data, "buy milk") {
		t.Errorf("the backup of the volumes lacks the note: %q", data)
	}
}

// TestFirstApplication runs the README's commands, with BusyBox's web server in place of nginx.
func TestFirstApplication(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	h.Import(host.WriteVariant(t, h.Dir, image.Image{
		Name: "docker.io/library/nginx:1.29", Entrypoint: []string{"sh", "-c", "echo Welcome >/tmp/index.html && exec httpd -f -h /tmp"},
	}))
	script := strings.ReplaceAll(shellBlocks(t, "README.md")[0][2], "bin/skiff", h.Binary)
	if r := h.Run("sh", "-ec", script); r.Code != 0 || !strings.HasSuffix(r.Stdout, "Welcome\n") {
		t.Errorf("exit code %d\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
}

// shellBlocks returns the matches of shellBlock in a page, at least one.
func shellBlocks(t *testing.T, page string) [][]string {
	t.Helper()
	text, err := os.ReadFile("../../" + page)
	blocks := shellBlock.FindAllStringSubmatch(string(text), -1)
	if len(blocks) == 0 {
		t.Fatalf("%s has no commands: %v", page, err)
	}
	return blocks
}

// exampleImages returns the archive that scripts/example makes. The script itself writes to the
// checkout, where TestQuickstart may be reading.
func exampleImages(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for _, pkg := range []string{"skiff/test/exampleapp", "skiff/test/exampleapp/pack"} {
		program, err := host.BuildProgram(pkg)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, filepath.Base(pkg)), program, 0o755)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	archive := filepath.Join(dir, "images.tar.gz")
	if out, err := exec.Command(filepath.Join(dir, "pack"), filepath.Join(dir, "exampleapp"), archive).CombinedOutput(); err != nil {
		t.Fatalf("pack: %v\n%s", err, out)
	}
	return archive
}
