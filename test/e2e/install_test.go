package e2e

import (
	"regexp"
	"strings"
	"testing"

	"skiff/test/container"
	"skiff/test/e2e/host"
)

// installable is a box with an init system, on which skiff is not installed yet.
type installable struct {
	*container.Container
	t    *testing.T
	host *host.Host
	// downloaded is the executable that the user has downloaded.
	downloaded string
}

func newInstallable(t *testing.T, init container.Init, network *host.Network) *installable {
	t.Helper()
	h := host.New(t, host.Config{Network: network})
	b := &installable{t: t, host: h, downloaded: "/root/skiff"}
	b.Container = container.Boot(t, container.Config{Init: init, Enter: []string{"nsenter", "--net=/run/netns/" + h.Name}})
	b.Install(h.Binary, b.downloaded)
	return b
}

// must runs a command that has to succeed, and returns its output.
func (b *installable) must(name string, args ...string) string {
	b.t.Helper()
	r := b.Run(name, args...)
	if r.Code != 0 {
		b.t.Fatalf("%s %s: exit code %d\n%s%s", name, strings.Join(args, " "), r.Code, r.Stdout, r.Stderr)
	}
	return r.Stdout
}

// TestInstall installs a server under each init system, reboots the box, and removes everything.
func TestInstall(t *testing.T) {
	t.Parallel()
	for _, init := range container.Inits {
		t.Run(strings.ReplaceAll(init.Name, " ", "-"), func(t *testing.T) {
			b := newInstallable(t, init, nil)
			files, network := b.Files(), b.host.State()
			out := b.must(b.downloaded, "install", "--node-label", "disk=ssd")
			for _, want := range []string{"is ready: https://192.0.2.1:6443", "kubectl get pods -A", "skiff backup passphrase\n", "export KUBECONFIG=/etc/skiff/kubeconfig.yaml", " skiff install --server https://192.0.2.1:6443\n"} {
				if !strings.Contains(out, want) {
					t.Errorf("the output does not have %q:\n%s", want, out)
				}
			}
			if nodes := b.must("skiff", "kubectl", "get", "nodes", "-l", "disk=ssd"); !strings.Contains(nodes, " Ready ") {
				t.Errorf("nodes:\n%s", nodes)
			}
			b.Reboot()
			if init.Name == container.None.Name {
				b.must("sh", "-c", regexp.MustCompile(`(?m)^  (/usr/local/bin/skiff server .*)$`).FindStringSubmatch(out)[1])
			}
			b.must("sh", "-c", "until skiff kubectl get nodes 2>/dev/null | grep -q ' Ready '; do sleep 0.1; done")

			b.must("skiff", "uninstall", "--yes", "--delete-data")
			if left := b.Files().Minus(files); len(left) > 0 {
				t.Errorf("files that are left: %q", left)
			}
			if missing := files.Minus(b.Files()); len(missing) > 0 {
				t.Errorf("files that are gone: %q", missing)
			}
			if left := b.host.State().Minus(network); len(left) > 0 {
				t.Errorf("left in the network: %q", left)
			}
		})
	}
}

// TestInstallAgent adds a box with the line that the installation of the server has printed.
func TestInstallAgent(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	one, two := newInstallable(t, container.Systemd, lan), newInstallable(t, container.Systemd, lan)
	files := two.Files()
	out := one.must(one.downloaded, "install", "--node-name", "one")
	join := regexp.MustCompile(`(?m)^  SKIFF_TOKEN=(\S+) skiff (install --server \S+)$`).FindStringSubmatch(out)
	if join == nil {
		t.Fatalf("no line for the next box:\n%s", out)
	}
	two.must(two.downloaded, append(strings.Fields(join[2]), "--token", join[1], "--node-name", "two")...)
	if text := two.must("cat", "/etc/skiff/config.yaml"); strings.Contains(text, "token") || !strings.Contains(text, "server: https://192.0.2.1:6443") {
		t.Errorf("the agent's configuration after it has joined:\n%s", text)
	}
	for _, step := range []struct {
		server string
		warns  bool
	}{{"https://192.0.2.1:6444", true}, {"https://192.0.2.1:6443", false}} {
		if out := two.must("skiff", "install", "--server", step.server); strings.Contains(out, "correct --server") != step.warns {
			t.Errorf("skiff install --server %s on a box that has joined:\n%s", step.server, out)
		}
	}
	two.Reboot()
	one.must("skiff", "kubectl", "wait", "--for=condition=Ready", "node/two", "--timeout=60s")
	two.must("skiff", "uninstall", "--yes")
	if left := two.Files().Minus(files); len(left) > 0 {
		t.Errorf("files that are left: %q", left)
	}
	one.must("skiff", "uninstall", "--yes")
}

// TestInstallUpgrade replaces a running version, once with one that starts and once with a setting with
// which it does not.
func TestInstallUpgrade(t *testing.T) {
	t.Parallel()
	b := newInstallable(t, container.Systemd, nil)
	b.must(b.downloaded, "install", "--node-name", "box")
	process := func() string { return b.must("systemctl", "show", "--property=MainPID", "skiff") }
	first := process()
	if out := b.must("skiff", "install"); process() != first || strings.Contains(out, "To add another box") {
		t.Errorf("without a change, the service was restarted, or the box is treated as a new one:\n%s", out)
	}

	b.must("sh", "-c", "cp /root/skiff /root/newer && echo >>/root/newer")
	b.must("/root/newer", "install")
	second := process()
	if second == first || b.Run("cmp", "/root/newer", "/usr/local/bin/skiff").Code != 0 {
		t.Errorf("the newer version does not run: %s, before %s", second, first)
	}

	files := b.Files()
	r := b.Run(b.downloaded, "install", "--node-name", "another")
	if r.Code != 1 || !regexp.MustCompile(`^skiff: install: skiff server failed to start: .*another`).MatchString(r.Stderr) || strings.Count(r.Stderr, "\n") != 1 {
		t.Errorf("an upgrade that fails: exit code %d\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	for _, path := range []string{"/usr/local/bin/", "/etc/"} {
		for _, line := range b.Files().Minus(files) {
			if strings.HasPrefix(line, path) {
				t.Errorf("changed by an upgrade that fails: %s", line)
			}
		}
	}
	b.must("sh", "-c", "until systemctl is-active -q skiff; do sleep 0.1; done")
	if nodes := b.must("skiff", "kubectl", "get", "nodes"); !strings.Contains(nodes, "box ") {
		t.Errorf("nodes:\n%s", nodes)
	}
	b.must("skiff", "uninstall", "--yes", "--delete-data")
}

// TestInstallEdited edits the configuration file of a service by hand.
func TestInstallEdited(t *testing.T) {
	t.Parallel()
	b := newInstallable(t, container.Systemd, nil)
	b.must(b.downloaded, "install", "--node-name", "box")
	edit := func(line string) { b.must("sh", "-c", "printf 'node-name: box\\n"+line+"\\n' >/etc/skiff/config.yaml") }
	edit("max-pods: 7")
	b.must("skiff", "install")
	b.must("skiff", "kubectl", "wait", "node/box", "--for=jsonpath={.status.capacity.pods}=7")
	edit("max-pod: 8")
	b.must("skiff", "kubectl", "create", "configmap", "kept")

	edit("data-dir: /var/lib/skif")
	b.Reboot()
	b.must("timeout", "60", "sh", "-c", "until skiff status | grep -q \"/var/lib/skif has no cluster, and this box's is in /var/lib/skiff\"; do sleep 0.2; done; ! test -e /var/lib/skif")
	edit("")
	b.must("timeout", "60", "sh", "-c", "until skiff kubectl get configmap kept; do sleep 0.2; done")
	b.must("skiff", "uninstall", "--yes", "--delete-data")
}

// TestInstallMoved moves the data directory of a service, and installs it again over what an uninstall has kept.
func TestInstallMoved(t *testing.T) {
	t.Parallel()
	b := newInstallable(t, container.Systemd, nil)
	b.must(b.downloaded, "install")
	b.must("skiff", "kubectl", "create", "configmap", "kept")
	if r := b.Run("skiff", "install", "--data-dir", "/var/lib/ssd"); r.Code != 1 || !strings.Contains(r.Stderr, "/var/lib/ssd has no copy of it") {
		t.Errorf("another, empty data directory: exit code %d\n%s", r.Code, r.Stderr)
	}
	b.must("skiff", "killall")
	b.must("cp", "-a", "/var/lib/skiff", "/var/lib/ssd")
	b.must("skiff", "install", "--data-dir", "/var/lib/ssd")
	b.must("skiff", "kubectl", "get", "configmap", "kept")
	if link := b.must("readlink", "/var/lib/kubelet"); link != "ssd/kubelet\n" {
		t.Errorf("/var/lib/kubelet leads to %s", link)
	}

	b.must("mkdir", "-p", "/var/lib/ssd/backups")
	const file = "/var/lib/ssd/backups/box_0a1b2c3d_000000000000007_21000101T000000Z.skiff"
	b.must("skiff", "backup", "save", file)
	if out := b.must("skiff", "uninstall", "--yes"); !strings.Contains(out, file) || !strings.Contains(out, "download or install skiff again") {
		t.Errorf("output of uninstall:\n%s", out)
	}
	if out := b.must(b.downloaded, "install", "--data-dir", "/var/lib/ssd"); !strings.Contains(out, "skiff backup restore --data-dir /var/lib/ssd "+file) {
		t.Errorf("the new installation does not offer the backup:\n%s", out)
	}
	b.must("skiff", "backup", "verify", file)
	b.must("skiff", "uninstall", "--yes", "--delete-data")
}

// TestInstallRefused checks that a box on which skiff cannot run gets one line, and stays as it is.
func TestInstallRefused(t *testing.T) {
	t.Parallel()
	b := newInstallable(t, container.Systemd, nil)
	for name, tc := range map[string]struct {
		prepare, undo string
		args          []string
		code          int
		want          string
	}{
		"k3s": {"mkdir -p /var/lib/rancher/k3s && touch /var/lib/rancher/k3s/token", "rm -r /var/lib/rancher", nil, 1, `^skiff: install: other clusters: k3s is installed .*k3s-uninstall.sh`},
		"newer data": {`mkdir /var/lib/skiff && echo '{"format":99,"skiff":"v9"}' >/var/lib/skiff/version`, "rm -r /var/lib/skiff", nil, 1,
			`^skiff: install: data directory: /var/lib/skiff was last used by a newer skiff, v9; install that version`},
		"a mistake":                     {":", ":", []string{"--https-port", "x"}, 2, `^skiff: .*https-port: invalid port "x"`},
		"no such flag of an agent":      {":", ":", []string{"agent", "--cluster-cidr", "10.0.0.0/8"}, 2, `^skiff: install: skiff agent has no flag --cluster-cidr`},
		"a directory that is read-only": {"mount -t tmpfs -o ro none /opt", "umount /opt", []string{"--bin-dir", "/opt/bin"}, 1, `^skiff: install: /opt is read-only; choose another`},
		"a port in use":                 {"sh -c 'busybox nc -l -p 6443 >/dev/null 2>&1 & echo $! >/run/nc'; sleep 0.3", "kill $(cat /run/nc); rm /run/nc", nil, 1, `^skiff: install: ports: 6443 is in use by busybox`},
	} {
		t.Run(strings.ReplaceAll(name, " ", "-"), func(t *testing.T) {
			b.must("sh", "-c", tc.prepare)
			files := b.Files()
			r := b.Run(b.downloaded, append([]string{"install"}, tc.args...)...)
			if r.Code != tc.code || strings.Count(r.Stderr, "\n") != 1 || !regexp.MustCompile(tc.want).MatchString(r.Stderr) {
				t.Errorf("exit code %d, want %d and one line like %s\n%s%s", r.Code, tc.code, tc.want, r.Stdout, r.Stderr)
			}
			if now := b.Files(); len(now.Minus(files))+len(files.Minus(now)) > 0 {
				t.Errorf("changed: %q, gone: %q", now.Minus(files), files.Minus(now))
			}
			b.must("sh", "-c", tc.undo)
		})
	}
}

// TestInstallReadOnlyUsr installs where /usr cannot be written to.
func TestInstallReadOnlyUsr(t *testing.T) {
	t.Parallel()
	b := newInstallable(t, container.Systemd, nil)
	b.must("mount", "-o", "remount,ro,bind", "/usr")
	files := b.Files()
	out := b.must(b.downloaded, "install")
	if !strings.Contains(out, "/usr/local/bin is read-only; using /opt/bin") || !strings.Contains(out, "/opt/bin/skiff kubectl get pods -A") {
		t.Errorf("output:\n%s", out)
	}
	b.must("systemctl", "is-active", "skiff")
	b.must("/opt/bin/skiff", "uninstall", "--yes", "--delete-data")
	if left := b.Files().Minus(files); len(left) > 0 {
		t.Errorf("files that are left: %q", left)
	}
}
