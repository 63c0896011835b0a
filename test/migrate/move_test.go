package migrate

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"skiff/test/migrate/standin"
)

const (
	migrate = "skiff migrate k3s --yes"
	undo    = "skiff migrate undo --yes"
	finish  = "skiff migrate finish --yes"
	helm    = standin.Parts + "/helm --kubeconfig " + standin.Kubeconfig + " "
)

// TestMoveAndUndo is the test that make test runs, too.
func TestMoveAndUndo(t *testing.T) {
	slow(t)
	l := newLab(t, twoApps...)
	l.fill()
	t.Log(l.Sh(migrate))
	l.expectSkiff()
	l.Sh(undo)
	l.expectK3s()
	l.expectRestarts(2)
}

// guide types the commands in a section of the guide into a terminal, agrees, and returns their output.
func (l *lab) guide(heading string) (out string) {
	l.t.Helper()
	_, section, _ := strings.Cut(read(l.t, "../../docs/getting-started/k3s.md"), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		out += l.Sh(fmt.Sprintf("echo yes | script --quiet --return --command '%s' /dev/null", block[1]))
	}
	if out == "" {
		l.t.Fatalf("the guide has no commands in a section %q", heading)
	}
	l.t.Log(out)
	return out
}

// TestGuide moves a box with objects of many kinds, uses it, goes back, moves again, and finishes.
func TestGuide(t *testing.T) {
	slow(t)
	l := newLab(t, twoApps...)
	l.Apply(read(t, "testdata/homelab.yaml"))
	l.Sh(read(t, "testdata/homelab.sh"))
	l.fill()
	l.expectTokens()

	l.unchanged(func() {
		mentions(t, l.guide("Read the report"), "Traefik", "ServiceLB", "local-path", "CoreDNS", "metrics-server", "flannel",
			"secrets-encryption", "k3s.example", "write-kubeconfig-mode", "room=attic", "registries.yaml", "manifest", "3 local-path volumes")
	})
	l.expectK3s()

	l.guide("Move")
	l.expectSkiff()
	l.expectRestarts(1)
	l.expectTokens()
	l.awaitAnswer(fmt.Sprintf("http://%s/shop/name", l.Addr), "home.example", "shop")
	mentions(t, l.Kubectl("exec -n shop db-0 -- sh -c 'echo $PASSWORD; nslookup db-0.db.shop.svc.cluster.local'"), "correct horse")
	l.Kubectl("--tls-server-name k3s.example get nodes")
	l.refuses(migrate, "skiff migrate finish", "skiff migrate undo")

	// What is written to volumes stays, and changes of objects are listed.
	if _, err := l.HTTP(http.MethodPut, l.urls["shop"][0]+"/order", "a boat"); err != nil {
		t.Fatal(err)
	}
	l.checksums = l.sumVolumes()
	l.Sh(helm + "rollback -n wiki by-hand 1")
	l.Kubectl("create configmap -n shop prices")
	l.Kubectl("delete cronjob -n shop leap-day")
	mentions(t, l.guide("Go back"), "wiki/by-hand", "shop/prices", "shop/leap-day")
	l.expectK3s()
	l.expectRestarts(2)
	l.expectTokens()
	l.awaitAnswer(l.urls["shop"][0]+"/order", "", "a boat")

	l.guide("Move")
	l.guide("Finish")
	l.expectSkiff()
	l.expectRestarts(3)
}

func (l *lab) expectTokens() {
	l.t.Helper()
	for _, kind := range []string{"requested", "legacy"} {
		l.Sh(fmt.Sprintf(`KUBECONFIG=/dev/null %s/kubectl --server https://%s:6443 --certificate-authority /var/lib/rancher/k3s/agent/server-ca.crt --token "$(cat /root/token.%s)" get pods -n shop`,
			standin.Parts, l.Addr, kind))
	}
}

// TestNotReady moves an application that only works with k3s.
func TestNotReady(t *testing.T) {
	slow(t)
	l := newLab(t, twoApps...)
	l.Apply(`apiVersion: v1
kind: Pod
metadata: {name: needs-flannel, namespace: shop}
spec:
  hostNetwork: true
  containers:
  - name: app
    image: ` + standin.AppImage + `
    args: [idle]
    readinessProbe: {exec: {command: [test, -e, /sys/class/net/flannel.1]}, periodSeconds: 2, timeoutSeconds: 10}
`)
	l.Kubectl("wait -n shop --timeout=5m --for=condition=Ready pod/needs-flannel")
	l.fill()
	r := l.Try(migrate + " --timeout 20s")
	t.Log(r.Stdout, r.Stderr)
	if r.Code == 0 {
		t.Error("the move has succeeded")
	}
	mentions(t, r.Stdout+r.Stderr, "needs-flannel", "undone")
	l.expectK3s()
}

// TestRemnants does with what is left of k3s what a user or a script might do after the move.
func TestRemnants(t *testing.T) {
	slow(t)
	l := newLab(t, twoApps...)
	l.fill()
	l.Sh(migrate)
	for _, script := range []string{"k3s-killall.sh", "k3s-uninstall.sh", "k3s server"} {
		r := l.Try("timeout 60 " + script)
		mentions(t, r.Stderr, "moved to Skiff")
	}
	l.expectSkiff()

	// install.sh writes the scripts anew.
	l.Sh("cp " + standin.Parts + "/killall.sh /usr/local/bin/k3s-killall.sh; cp " + standin.Parts + "/uninstall.sh /root; /root/uninstall.sh; test ! -e /var/lib/rancher/k3s")
	l.expectSkiff()
	l.expectRestarts(1)
	l.refuses(undo, "k3s")
	l.Sh(finish)
	l.PowerCut()
	l.expectSkiff()
}
