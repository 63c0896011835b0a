// Package machine emulates whole machines with qemu, which boot from what scripts/box builds. A machine has no way
// out; tests reach a shell, the API and one node port through ports on loopback.
package machine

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
	OldestKernel = "bullseye"
	CommonKernel = "bookworm"
	NewestKernel = "trixie-backports"
)

const (
	// Address is what qemu's user network expects of a guest.
	Address = "10.0.2.15"
	// APIPort and NodePort can be reached from outside, at Machine.Ports.
	APIPort, NodePort = 6443, 30080
	shellPort         = 23
	// Patience is the timeout of each step. It is only meant to end a hang: emulated on a core of 2 GHz, a backup can take
	// over ten minutes.
	Patience = 30 * time.Minute
)

// Model describes a machine.
type Model struct {
	// Arch is a GOARCH, Kernel a release of Debian, and Options are for the kernel's command line.
	Arch, Kernel, Options string
	// Megabytes includes what the kernel keeps for itself.
	Megabytes int
	// CPUs is 1 by default.
	CPUs int
	// IOPS limits the disk's operations per second, unless it is 0.
	IOPS int
	// Systemd is Debian with AppArmor, instead of BusyBox with OpenRC.
	Systemd, CgroupV1 bool
	// Outside is a command that runs outside of the machine for each connection to 10.0.2.100:1, as with inetd.
	Outside string
}

// Machine is a virtual machine.
type Machine struct {
	Model
	t *testing.T
	// image is the directory from scripts/box, and dir has the disk and the console's output.
	image, dir string
	// Ports has addresses on loopback by the machine's ports.
	Ports map[int]string
	qemu  *exec.Cmd
	off   chan struct{}
}

// New boots a machine whose disk has further files.
func New(t *testing.T, of Model, files map[string][]byte) *Machine {
	m := &Machine{Model: of, t: t, image: of.Build(t), dir: t.TempDir(), Ports: map[int]string{}}
	root := filepath.Join(m.dir, "root")
	output(t, "cp", "-a", m.image+"/root", root)
	files["etc/rc.local"], files["etc/hostname"], files["etc/resolv.conf"] = []byte(of.bootScript()), []byte("box\n"), nil
	files["etc/hosts"] = []byte("127.0.0.1 localhost\n")
	// OpenRC before 0.49 makes a system call for each possible descriptor, which takes minutes under emulation.
	files["etc/default/skiff"] = []byte(`rc_ulimit="-n 8192"`)
	files["etc/rc.conf"] = []byte("rc_cgroup_mode=" + map[bool]string{false: "unified", true: "legacy"}[of.CgroupV1] + "\n")
	for name, data := range files {
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o755))
		check(t, os.WriteFile(filepath.Join(root, name), data, 0o755))
	}
	output(t, "mke2fs", "-q", "-t", "ext4", "-E", "lazy_itable_init=0", "-d", root, m.dir+"/disk", "4G")
	check(t, os.RemoveAll(root))
	for _, port := range []int{shellPort, APIPort, NodePort} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		check(t, err)
		m.Ports[port] = l.Addr().String()
		check(t, l.Close())
	}
	t.Logf("for a shell, connect to %s", m.Ports[shellPort])
	m.Boot()
	return m
}

// Build returns the directory from scripts/box. Tests run two levels below the top of the checkout.
func (m Model) Build(t *testing.T) (dir string) {
	init := "openrc"
	if m.Systemd {
		init = "systemd"
	}
	return strings.TrimSpace(output(t, "../../scripts/box", m.Arch, m.Kernel, init))
}

func (m Model) bootScript() string {
	script := "#!/bin/sh\nexport HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin\n"
	if !m.Systemd {
		script += "hostname box; mount -t sysfs sysfs /sys; mkdir /dev/pts; mount -t devpts devpts /dev/pts; mount --make-rshared /\n" +
			"rc-update add cgroups default; rc-service cgroups start\n"
	}
	return script + fmt.Sprintf(`modprobe virtio_net; busybox ifconfig lo up; busybox ifconfig eth0 %s netmask 255.255.255.0
busybox route add default gw 10.0.2.2
cd; busybox setsid busybox nc -ll -p %d -e /bin/sh &
echo the box is up >/dev/console
`, Address, shellPort)
}

func (m *Machine) commandLine() []string {
	line := map[string]string{
		"amd64": "qemu-system-x86_64 -cpu Nehalem -vga none",
		"arm64": "qemu-system-aarch64 -M virt -cpu cortex-a53",
		"arm":   "qemu-system-arm -M virt -cpu cortex-a15",
	}[m.Arch]
	var network strings.Builder
	network.WriteString("user,id=net,restrict=on,ipv6=off")
	for port, outside := range m.Ports {
		network.WriteString(fmt.Sprintf(",hostfwd=tcp:%s-:%d", outside, port))
	}
	if m.Outside != "" {
		network.WriteString(",guestfwd=tcp:10.0.2.100:1-cmd:" + m.Outside)
	}
	console := cmp.Or(map[string]string{"amd64": "ttyS0"}[m.Arch], "ttyAMA0")
	return append(strings.Fields(line), "-m", fmt.Sprint(m.Megabytes), "-smp", fmt.Sprint(max(m.CPUs, 1)), "-nographic", "-no-reboot",
		"-netdev", network.String(), "-device", "virtio-net-pci,netdev=net,romfile=",
		"-drive", fmt.Sprintf("file=%s/disk,format=raw,if=virtio,cache=unsafe,throttling.iops-total=%d", m.dir, m.IOPS),
		"-kernel", m.image+"/vmlinuz", "-initrd", m.image+"/initramfs", "-append", "quiet panic=-1 net.ifnames=0 console="+console+" "+m.Options)
}

// Boot switches the machine on, and waits for its shell.
func (m *Machine) Boot() {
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
	m.Eventually("the boot", func() error {
		if !strings.Contains(m.console(), "the box is up") {
			return io.ErrNoProgress
		}
		_, err := m.Try("true")
		return err
	})
}

func (m *Machine) console() string {
	text, err := os.ReadFile(m.dir + "/console")
	check(m.t, err)
	return string(text)
}

func (m *Machine) end() {
	if m.t.Failed() {
		log, _ := m.Try("cat /proc/meminfo; tail -n 100 /var/log/skiff.log || journalctl -n 100 -u skiff")
		m.t.Logf("%s\nthe console:\n%s", log, m.console())
	}
	m.CutPower()
}

// CutPower switches the machine off at once.
func (m *Machine) CutPower() {
	_ = m.qemu.Process.Kill() // it may be off
	<-m.off
}

// ShutDown stops the machine in an orderly way, and returns how long that took.
func (m *Machine) ShutDown() time.Duration {
	begin := time.Now()
	_, _ = m.Try("/sbin/reboot") // the shell may be stopped before it answers
	select {
	case <-m.off:
	case <-time.After(Patience):
		m.t.Fatal("the machine does not shut down")
	}
	return time.Since(begin)
}

// Try runs a script in /root until a command fails, and returns its output.
func (m *Machine) Try(script string) (string, error) {
	conn, err := net.Dial("tcp", m.Ports[shellPort])
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(Patience))
	fmt.Fprintf(conn, "busybox sh -eo pipefail -c '%s' </dev/null >/tmp/$$ 2>&1 && echo -n ok >>/tmp/$$; cat /tmp/$$; exit\n", strings.ReplaceAll(script, "'", `'\''`))
	data, err := io.ReadAll(conn)
	out, ok := strings.CutSuffix(string(data), "ok")
	if !ok {
		return out, fmt.Errorf("%s: failed (%v):\n%s", script, err, out)
	}
	return out, nil
}

// Run is like Try, and ends the test after a failure.
func (m *Machine) Run(script string) string {
	m.t.Helper()
	out, err := m.Try(script)
	check(m.t, err)
	return out
}

// Eventually waits until a check succeeds, and logs how long that took. Checks cost the machine much of its time, so they are rare.
func (m *Machine) Eventually(what string, check func() error) {
	m.t.Helper()
	begin := time.Now()
	for err := check(); err != nil; err = check() {
		if time.Since(begin) > Patience {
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

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
