package boxes

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Debian's releases with the oldest kernel that can be had, a common one, and the newest.
const (
	oldestKernel = "bullseye"
	commonKernel = "bookworm"
	newestKernel = "trixie-backports"
)

const (
	// address is what qemu's user network expects of a guest.
	address                      = "10.0.2.15"
	shellPort, apiPort, nodePort = 23, 6443, 30080
	// patience is the timeout of each step.
	patience = 10 * time.Minute
)

// model describes a machine.
type model struct {
	// arch is a GOARCH, kernel a release of Debian, and options are for the kernel's command line.
	arch, kernel, options string
	// megabytes includes what the kernel keeps for itself.
	megabytes int
	// iops limits the disk's operations per second, unless it is 0.
	iops int
	// systemd is Debian with AppArmor, instead of BusyBox with OpenRC.
	systemd, cgroupV1 bool
}

// machine is a virtual machine.
type machine struct {
	model
	t *testing.T
	// image is the directory from scripts/box, and dir has the disk and the console's output.
	image, dir string
	// ports has addresses on loopback by the machine's ports.
	ports map[int]string
	qemu  *exec.Cmd
	off   chan struct{}
}

// newMachine boots a machine whose disk has further files.
func newMachine(t *testing.T, of model, files map[string][]byte) *machine {
	m := &machine{model: of, t: t, image: of.build(t), dir: t.TempDir(), ports: map[int]string{}}
	root := filepath.Join(m.dir, "root")
	output(t, "cp", "-a", m.image+"/root", root)
	files["etc/rc.local"], files["etc/hostname"], files["etc/resolv.conf"] = []byte(of.bootScript()), []byte("box\n"), nil
	files["etc/hosts"] = []byte("127.0.0.1 localhost\n")
	// OpenRC before 0.49 makes a system call for each possible descriptor, which takes minutes under emulation.
	files["etc/default/skiff"] = []byte(`rc_ulimit="-n 8192"`)
	files["etc/rc.conf"] = []byte("rc_cgroup_mode=" + map[bool]string{false: "unified", true: "legacy"}[of.cgroupV1] + "\n")
	for name, data := range files {
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o755))
		check(t, os.WriteFile(filepath.Join(root, name), data, 0o755))
	}
	output(t, "mke2fs", "-q", "-t", "ext4", "-E", "lazy_itable_init=0", "-d", root, m.dir+"/disk", "4G")
	check(t, os.RemoveAll(root))
	for _, port := range []int{shellPort, apiPort, nodePort} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		check(t, err)
		m.ports[port] = l.Addr().String()
		check(t, l.Close())
	}
	t.Logf("for a shell, connect to %s", m.ports[shellPort])
	m.boot()
	return m
}

func (m model) build(t *testing.T) (dir string) {
	init := "openrc"
	if m.systemd {
		init = "systemd"
	}
	return strings.TrimSpace(output(t, "../../scripts/box", m.arch, m.kernel, init))
}

func (m model) bootScript() string {
	script := "#!/bin/sh\nexport HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin\n"
	if !m.systemd {
		script += "hostname box; mount -t sysfs sysfs /sys; mkdir /dev/pts; mount -t devpts devpts /dev/pts; mount --make-rshared /\n" +
			"rc-update add cgroups default; rc-service cgroups start\n"
	}
	return script + fmt.Sprintf(`modprobe virtio_net; busybox ifconfig lo up; busybox ifconfig eth0 %s netmask 255.255.255.0
busybox route add default gw 10.0.2.2
cd; busybox setsid busybox nc -ll -p %d -e /bin/sh &
echo the box is up >/dev/console
`, address, shellPort)
}

func (m *machine) commandLine() []string {
	line := map[string]string{
		"amd64": "qemu-system-x86_64 -cpu Nehalem -vga none",
		"arm64": "qemu-system-aarch64 -M virt -cpu cortex-a53",
		"arm":   "qemu-system-arm -M virt -cpu cortex-a15",
	}[m.arch]
	network := "user,id=net,restrict=on,ipv6=off"
	for port, outside := range m.ports {
		network += fmt.Sprintf(",hostfwd=tcp:%s-:%d", outside, port)
	}
	console := cmp.Or(map[string]string{"amd64": "ttyS0"}[m.arch], "ttyAMA0")
	return append(strings.Fields(line), "-m", fmt.Sprint(m.megabytes), "-nographic", "-no-reboot",
		"-netdev", network, "-device", "virtio-net-pci,netdev=net,romfile=",
		"-drive", fmt.Sprintf("file=%s/disk,format=raw,if=virtio,cache=unsafe,throttling.iops-total=%d", m.dir, m.iops),
		"-kernel", m.image+"/vmlinuz", "-initrd", m.image+"/initramfs", "-append", "quiet panic=-1 net.ifnames=0 console="+console+" "+m.options)
}

// boot switches the machine on, and waits for its shell.
func (m *machine) boot() {
	console, err := os.Create(m.dir + "/console")
	check(m.t, err)
	defer console.Close()
	line := m.commandLine()
	qemu, off := exec.Command(line[0], line[1:]...), make(chan struct{})
	qemu.Stdout, qemu.Stderr, qemu.SysProcAttr = console, console, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(m.t, qemu.Start())
	if m.qemu == nil {
		m.t.Cleanup(m.end)
	}
	m.qemu, m.off = qemu, off
	go func() {
		_ = qemu.Wait() // the console says why it has ended
		close(off)
	}()
	m.eventually("the boot", func() error {
		if !strings.Contains(m.console(), "the box is up") {
			return io.ErrNoProgress
		}
		_, err := m.try("true")
		return err
	})
}

func (m *machine) console() string { return string(read(m.t, m.dir+"/console")) }

func (m *machine) end() {
	if m.t.Failed() {
		log, _ := m.try("cat /proc/meminfo; tail -n 100 /var/log/skiff.log || journalctl -n 100 -u skiff")
		m.t.Logf("%s\nthe console:\n%s", log, m.console())
	}
	m.cutPower()
}

func (m *machine) cutPower() {
	_ = m.qemu.Process.Kill() // it may be off
	<-m.off
}

// shutDown stops the machine in an orderly way, and returns how long that took.
func (m *machine) shutDown() time.Duration {
	begin := time.Now()
	_, _ = m.try("/sbin/reboot") // the shell may be stopped before it answers
	select {
	case <-m.off:
	case <-time.After(patience):
		m.t.Fatal("the machine does not shut down")
	}
	return time.Since(begin)
}

// try runs a script in /root until a command fails, and returns its output.
func (m *machine) try(script string) (string, error) {
	conn, err := net.Dial("tcp", m.ports[shellPort])
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(patience))
	fmt.Fprintf(conn, "busybox sh -eo pipefail -c '%s' </dev/null >/tmp/$$ 2>&1 && echo -n ok >>/tmp/$$; cat /tmp/$$; exit\n", strings.ReplaceAll(script, "'", `'\''`))
	data, err := io.ReadAll(conn)
	out, ok := strings.CutSuffix(string(data), "ok")
	if !ok {
		return out, fmt.Errorf("%s: failed (%v):\n%s", script, err, out)
	}
	return out, nil
}

func (m *machine) run(script string) string {
	m.t.Helper()
	out, err := m.try(script)
	check(m.t, err)
	return out
}

// eventually waits until a check succeeds, and logs how long that took. Checks cost the machine much of its time, so they are rare.
func (m *machine) eventually(what string, check func() error) {
	m.t.Helper()
	begin := time.Now()
	for err := check(); err != nil; err = check() {
		if time.Since(begin) > patience {
			m.t.Fatalf("timeout waiting for %s: %v", what, err)
		}
		select {
		case <-m.off:
			m.t.Fatalf("the machine went off while waiting for %s", what)
		case <-time.After(2 * time.Second):
		}
	}
	m.t.Logf("%s took %s", what, time.Since(begin).Round(time.Second))
}

func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return string(out)
}

func read(t *testing.T, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(name)
	check(t, err)
	return data
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
