package migrate

import (
	"os"
	"strings"
	"testing"

	"skiff/test/e2e/host"
	"skiff/test/migrate/standin"
)

// TestFromUpstream moves a namespace from upstream's Kubernetes to a Skiff on another box, and back.
func TestFromUpstream(t *testing.T) {
	slow(t)
	lan := host.NewNetwork(t)
	source, target := standin.New(t, standin.Config{Network: lan, Name: "one"}), host.New(t, host.Config{Network: lan})
	target.Launch()
	source.InstallServer()
	source.Deploy(standin.App{Name: "shop", Port: 8001})
	source.Kubectl("-n shop create job setup --image " + standin.AppImage + " -- /pod")
	source.Kubectl("-n shop exec deployment/shop -- sh -c 'echo apples >/data/list'")
	target.AwaitReady()
	archive, kubeconfig := target.Dir+"/app.tar", target.Dir+"/old.yaml"
	for path, content := range map[string]string{
		archive:    source.Sh("cat " + standin.Parts + "/images/0.tar"),
		kubeconfig: strings.ReplaceAll(source.Sh("cat /etc/rancher/k3s/k3s.yaml"), "127.0.0.1", source.Addr.String()),
	} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	target.Import(archive)

	t.Log(target.Skiff("migrate", "--from-kubeconfig", kubeconfig, "--copy-image", standin.AppImage, "--yes"))
	mentions(t, target.Kubectl("-n", "shop", "exec", "deployment/shop", "--", "cat", "/data/list"), "apples")
	if pods := source.Kubectl("-n shop get pods -l '!skiff/reads-volume' --field-selector status.phase=Running -o name"); pods != "" {
		t.Errorf("the source still runs %s", pods)
	}
	t.Log(target.Skiff("migrate", "undo", "--yes"))
	source.Eventually("kubectl -n shop exec deployment/shop -- grep apples /data/list")
	if got := source.Kubectl("-n shop get job setup -o jsonpath={.spec.suspend}"); got != "false" {
		t.Errorf("the Job has suspend: %s", got)
	}
}
