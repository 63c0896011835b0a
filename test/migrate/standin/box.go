package standin

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"os/exec"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"skiff/test/container"
	"skiff/test/e2e/host"
)

// patience is the timeout of each command and each wait.
const patience = 6 * time.Minute

// Config describes a box.
type Config struct {
	// Network is the network of the box; nil means a new one.
	Network *host.Network
	// Name is the host name, "box" by default.
	Name string
	// Files are written before the first boot.
	Files map[string]string
}

// Box is a machine with systemd and a disk, on which skiff and the stand-in for k3s are downloaded.
// The output of each service is in /var/log/NAME.log.
type Box struct {
	// Host has the network namespace.
	Host *host.Host
	Name string
	Addr netip.Addr

	t         testing.TB
	container *container.Container
}

// New boots a box, and removes it at the end of the test.
func New(t testing.TB, cfg Config) *Box {
	t.Helper()
	if cfg.Network == nil {
		cfg.Network = host.NewNetwork(t)
	}
	h := host.New(t, host.Config{Network: cfg.Network, NodeName: cfg.Name})
	b := &Box{Host: h, Name: cmp.Or(cfg.Name, "box"), Addr: h.Addr, t: t}
	l, err := getLayer()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := l.write(dir, h.Binary); err != nil {
		t.Fatal(err)
	}
	files := map[string]string{
		"/etc/hostname": b.Name + "\n", "/etc/hosts": "127.0.0.1 localhost " + b.Name + "\n", "/etc/resolv.conf": "nameserver 192.0.2.254\n",
		"/etc/systemd/system/service.d/log.conf": "[Service]\nStandardOutput=append:/var/log/%N.log\nStandardError=inherit\n",
		// The boot does not wait for services, some of which wait for other boxes.
		"/etc/systemd/system/multi-user.target.d/early.conf": "[Unit]\nDefaultDependencies=no\n",
	}
	maps.Copy(files, cfg.Files)
	b.container = container.Boot(t, container.Config{
		Init: container.Systemd, Enter: []string{"nsenter", "--net=/run/netns/" + h.Name},
		Files: files, Layers: []string{dir}, Prepare: ". " + Parts + "/prepare.sh", Disk: 32 << 30,
	})
	t.Cleanup(func() {
		if t.Failed() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			out, _ := b.Command(ctx, "sh", "-c", `tail -n 40 /var/log/*.log /var/lib/skiff-migration/log /var/lib/skiff-migration/*.json | tr -d '\000' | cut -c -400; `+kubectl+`get pods -A -o wide`).CombinedOutput()
			t.Logf("%s:\n%s", b.Name, out)
		}
	})
	return b
}

// Kubeconfig is where the box has a copy of k3s's kubeconfig, like the one on a user's laptop.
const Kubeconfig = "/root/k3s.yaml"

const kubectl = Parts + "/kubectl --kubeconfig " + Kubeconfig + " "

// InstallServer installs k3s as a server, and waits until its packaged pods run. Flags pass through a shell.
func (b *Box) InstallServer(flags ...string) {
	b.t.Helper()
	b.install("", "server", flags)
	b.Sh("cp /etc/rancher/k3s/k3s.yaml " + Kubeconfig)
	b.awaitNode(b.Name)
	b.Eventually(`! [ -e /var/lib/rancher/k3s/server/manifests/traefik.yaml ] || ` + kubectl + `wait -n kube-system --for=condition=Complete job/helm-install-traefik job/helm-install-traefik-crd`)
	b.Eventually(kubectl + "wait -n kube-system --for=condition=Available deployments --all")
	b.Sh("sync -f /")
}

// JoinServer installs k3s as a further server of one that has --cluster-init.
func (b *Box) JoinServer(first *Box, flags ...string) {
	b.t.Helper()
	b.join(first, "server", flags)
}

// JoinAgent installs k3s as an agent.
func (b *Box) JoinAgent(server *Box, flags ...string) {
	b.t.Helper()
	b.join(server, "agent", flags)
}

func (b *Box) join(server *Box, role string, flags []string) {
	b.t.Helper()
	token := strings.TrimSpace(server.Sh("cat /var/lib/rancher/k3s/server/token"))
	b.install(fmt.Sprintf("K3S_URL=https://%s:6443 K3S_TOKEN=%s ", server.Addr, token), role, flags)
	if role == "server" {
		b.Sh("cp /etc/rancher/k3s/k3s.yaml " + Kubeconfig)
	}
	server.awaitNode(b.Name)
	b.Sh("sync -f /")
}

func (b *Box) install(variables, role string, flags []string) {
	b.t.Helper()
	b.Sh(variables + Parts + "/install.sh " + role + " " + strings.Join(flags, " "))
}

func (b *Box) awaitNode(name string) {
	b.t.Helper()
	b.Eventually(kubectl + "wait --for=condition=Ready node/" + name)
}

// In returns the box for use in a subtest.
func (b *Box) In(t testing.TB) *Box {
	in := *b
	in.t = t
	return &in
}

// Path returns where the test sees a file of the box, until the next power cut.
func (b *Box) Path(path string) string { return b.container.Root() + path }

// Command prepares a command of root.
func (b *Box) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	return b.container.Command(ctx, name, args...)
}

// Try runs a shell script, and returns its result, whatever that is.
func (b *Box) Try(script string) container.Result {
	b.t.Helper()
	return b.run(script, "")
}

func (b *Box) run(script, input string) container.Result {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := b.Command(ctx, "sh", "-ec", script)
	cmd.Stdin = strings.NewReader(input)
	return b.container.Finish(cmd)
}

// Sh runs a shell script that must succeed, and returns its output.
func (b *Box) Sh(script string) string {
	b.t.Helper()
	return b.must(script, b.Try(script))
}

func (b *Box) must(script string, r container.Result) string {
	b.t.Helper()
	if r.Code != 0 {
		b.t.Fatalf("%s: %s: exit code %d\n%s%s", b.Name, script, r.Code, r.Stdout, r.Stderr)
	}
	return r.Stdout
}

// Eventually repeats a shell script until it succeeds, and returns its output.
func (b *Box) Eventually(script string) string {
	b.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(500 * time.Millisecond) {
		if r := b.Try(script); r.Code == 0 || time.Now().After(deadline) {
			return b.must(script, r)
		}
	}
}

// Kubectl runs upstream's kubectl with Kubeconfig on a server. The arguments pass through a shell.
func (b *Box) Kubectl(args string) string {
	b.t.Helper()
	return b.Sh(kubectl + args)
}

// Apply applies manifests with Kubectl.
func (b *Box) Apply(manifests string) {
	b.t.Helper()
	b.must("kubectl apply", b.run(kubectl+"apply -f -", manifests))
}

// RESTConfig returns Kubeconfig for client-go in the test's own process.
func (b *Box) RESTConfig() *rest.Config {
	b.t.Helper()
	cfg, err := clientcmd.RESTConfigFromKubeConfig([]byte(b.Sh("cat " + Kubeconfig)))
	if err != nil {
		b.t.Fatal(err)
	}
	cfg.Dial, cfg.QPS, cfg.WarningHandler = b.Host.Dial, -1, rest.NoWarnings{}
	return cfg
}

// HTTP sends a request from the box over a new connection. Any status but 200 is an error.
func (b *Box) HTTP(method, url, body string) (string, error) {
	request, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	return Send(b.Host, request, 10*time.Second)
}

// Send is like Box.HTTP for any host and request.
func Send(from *host.Host, request *http.Request, timeout time.Duration) (string, error) {
	client := http.Client{Timeout: timeout, Transport: &http.Transport{DialContext: from.Dial, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, text)
	}
	return string(text), err
}
