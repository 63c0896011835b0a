package migrate

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"skiff/test/e2e/host"
	"skiff/test/migrate/standin"
)

// lab is a box with k3s and applications, and what they had at the beginning.
type lab struct {
	*standin.Box
	t *testing.T
	// client is another box in the network.
	client *host.Host
	// urls has the addresses of each application under both k3s and Skiff.
	urls map[string][]string
	// packaged are the objects of an empty k3s, and objects those of this one.
	packaged, objects listing
	checksums         string
}

var twoApps = []standin.App{{Name: "shop", Port: 8001}, {Name: "wiki", HostPath: true}}

// newLab installs k3s and applications. Its caller may add more, and then calls fill.
func newLab(t *testing.T, apps ...standin.App) *lab {
	t.Helper()
	lan := host.NewNetwork(t)
	l := &lab{t: t, urls: map[string][]string{}}
	l.Box = standin.New(t, standin.Config{Network: lan, Files: map[string]string{
		"/etc/rancher/k3s/config.yaml":          "secrets-encryption: true\ntls-san: [home.example]\nwrite-kubeconfig-mode: \"0644\"\n",
		"/etc/rancher/k3s/config.yaml.d/1.yaml": "tls-san+: [k3s.example]\n",
		"/etc/rancher/k3s/registries.yaml":      "mirrors:\n  docker.io:\n    endpoint: [\"https://mirror.example\"]\n",
	}})
	l.client = host.New(t, host.Config{Network: lan})
	l.InstallServer("--node-label", "room=attic")
	l.packaged = l.list()
	delete(l.packaged, "nodes /box")
	l.Deploy(apps...)
	for _, app := range apps {
		l.urls[app.Name] = []string{fmt.Sprintf("http://%s:%s", l.Addr, l.Kubectl("get service -o 'jsonpath={..nodePort}' -n "+app.Name+" "+app.Name))}
		if app.Port != 0 {
			l.urls[app.Name] = append(l.urls[app.Name], fmt.Sprintf("http://%s:%d", l.Addr, app.Port))
		}
	}
	return l
}

// in returns the lab for use in a subtest.
func (l *lab) in(t *testing.T) *lab {
	in := *l
	in.t, in.Box = t, l.In(t)
	return &in
}

// inVolumes runs a script in the directory that each PersistentVolume names, with its claim in $namespace and $claim.
func (l *lab) inVolumes(script string) string {
	l.t.Helper()
	volumes := l.Kubectl(`get pv -o 'jsonpath={range .items[*]}{.spec.claimRef.namespace} {.spec.claimRef.name} {.spec.local.path}{.spec.hostPath.path}{"\n"}{end}'`)
	return l.Sh(fmt.Sprintf("printf '%s' | sort | while read -r namespace claim path; do cd \"$path\"; %s; done", volumes, script))
}

// fill gives the volumes data, and records the state.
func (l *lab) fill() {
	l.t.Helper()
	l.inVolumes(`printf $namespace >name; mkdir -m 700 private; head -c 1M /dev/urandom >private/data; ln private/data linked; ln -s private/data latest; chown -R 999:998 private`)
	l.Sh("sync -f /")
	l.awaitApplications()
	l.checksums, l.objects = l.sumVolumes(), l.list()
}

// sumVolumes describes all files. Their inodes show that they are no copies.
func (l *lab) sumVolumes() string {
	l.t.Helper()
	return l.inVolumes(`echo "$namespace/$claim"; find . -path ./.run -prune -o -printf '%p %M %U:%G inode %i %l\n' -type f -exec cksum {} + | sort`)
}

func (l *lab) get(url, hostname string, timeout time.Duration) (string, error) {
	request, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	request.Host = hostname
	return standin.Send(l.client, request, timeout)
}

// eventually repeats a check until it passes.
func (l *lab) eventually(check func() error) {
	l.t.Helper()
	for deadline := time.Now().Add(5 * time.Minute); ; time.Sleep(500 * time.Millisecond) {
		if err := check(); err == nil {
			return
		} else if time.Now().After(deadline) {
			l.t.Fatal(err)
		}
	}
}

func (l *lab) awaitAnswer(url, hostname, want string) {
	l.t.Helper()
	l.eventually(func() error {
		if got, err := l.get(url, hostname, 2*time.Second); got != want {
			return fmt.Errorf("GET %s (host %q): %q, %w; want %q", url, hostname, got, err, want)
		}
		return nil
	})
}

// awaitApplications waits until the client gets each application's data.
func (l *lab) awaitApplications() {
	l.t.Helper()
	for name, urls := range l.urls {
		for _, url := range urls {
			l.awaitAnswer(url+"/name", "", name)
		}
	}
}

func (l *lab) awaitIngresses() {
	l.t.Helper()
	for name := range l.urls {
		l.awaitAnswer(fmt.Sprintf("http://%s/name", l.Addr), name+".example", name)
	}
}

// expectK3s checks that k3s has the box, with all that it had.
func (l *lab) expectK3s() {
	l.t.Helper()
	l.expectData("k3s", "skiff")
	l.Kubectl("run unfrozen --dry-run=server --image=" + standin.AppImage)
	l.expectListing(func() []string { return differences(l.objects, l.list(), restarted) })
	l.Sh(`set -x; test ! -e /etc/rancher/k3s/config.yaml.d/zz-skiff.yaml; cmp /usr/local/bin/k3s-killall.sh ` + standin.Parts + `/killall.sh
		test -z "$(find /var/lib/rancher/k3s/storage -maxdepth 1 -type l; nft list tables | grep skiff; ip -oneline link | grep skiff)"`)
}

// expectSkiff checks that Skiff has the box, with all that the user had in k3s.
func (l *lab) expectSkiff() {
	l.t.Helper()
	l.expectData("skiff", "k3s")
	l.awaitIngresses()
	l.expectListing(func() []string {
		return differences(l.objects.without(l.packaged), l.list().without(l.packaged), restarted, moved)
	})
	l.Sh(`set -x; test -z "$(pgrep -af 'k3s/dat[a]/'; grep -e /run/k3s -e /var/lib/rancher /proc/mounts; iptables-save | grep -e KUBE- -e CNI- -e FLANNEL; ip -oneline link | grep -e cni0 -e flannel)"`)
	if pulls := l.Kubectl("get events -A --field-selector reason=Pulling -o name"); pulls != "" {
		l.t.Errorf("images were to be downloaded:\n%s", pulls)
	}
}

func (l *lab) expectData(runs, stopped string) {
	l.t.Helper()
	l.Eventually(fmt.Sprintf("set -x; systemctl is-active %s; systemctl is-enabled %[1]s; if systemctl is-active %s || systemctl is-enabled %[2]s; then false; fi", runs, stopped))
	l.awaitApplications()
	if sums := l.sumVolumes(); sums != l.checksums {
		l.t.Errorf("the volumes under %s:\n%s\nbefore:\n%s", runs, sums, l.checksums)
	}
	if runs := l.runs(); strings.Contains(runs, "second copy") {
		l.t.Errorf("an application has run twice at a time:\n%s", runs)
	}
}

// expectListing gives the status of objects time to settle.
func (l *lab) expectListing(differences func() []string) {
	l.t.Helper()
	lines := differences()
	for deadline := time.Now().Add(30 * time.Second); len(lines) > 0 && time.Now().Before(deadline); lines = differences() {
		time.Sleep(2 * time.Second)
	}
	if len(lines) > 0 {
		l.t.Errorf("the objects differ:\n%s", strings.Join(lines, "\n"))
	}
}

// runs returns a line for each volume with the starts and stops of its application.
func (l *lab) runs() string {
	l.t.Helper()
	return l.inVolumes(`echo "$namespace/$claim:" $(cat .run/log)`)
}

// expectRestarts checks that each application was stopped in order and started again, this many times.
func (l *lab) expectRestarts(n int) {
	l.t.Helper()
	if runs := l.runs(); !regexp.MustCompile(fmt.Sprintf(`^(\S+: start( stop start){%d}\n)+$`, n)).MatchString(runs) {
		l.t.Errorf("want %d restarts of each application:\n%s", n, runs)
	}
}

// state describes all of the box that does not change by itself.
func (l *lab) state() host.State {
	l.t.Helper()
	return strings.Split(l.Sh(`find / /etc /usr/local -xdev \( -path /var/log -o -path /var/lib/kubelet -o -name containerd -o -name db \) -prune -o ! -type d -printf '%p %M %s %T@\n' -o -print
		ip -oneline link; systemctl show --property=MainPID,UnitFileState k3s`), "\n")
}

// unchanged checks that do leaves the box as it is.
func (l *lab) unchanged(do func()) {
	l.t.Helper()
	before := l.state()
	do()
	if after := l.state(); len(after.Minus(before))+len(before.Minus(after)) > 0 {
		l.t.Errorf("the box has changed: new %q, gone %q", after.Minus(before), before.Minus(after))
	}
}

// mentions checks that a text has some words.
func mentions(t *testing.T, text string, words ...string) {
	t.Helper()
	var errs []error
	for _, word := range words {
		if !strings.Contains(text, word) {
			errs = append(errs, fmt.Errorf("missing: %s", word))
		}
	}
	if err := errors.Join(errs...); err != nil {
		t.Errorf("%v\nin:\n%s", err, text)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
