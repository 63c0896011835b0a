package containerd_test

import (
	"bytes"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/remotecommand"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/containerd"
)

func init() {
	steps["namespaces"] = stepNamespaces
	steps["streams"] = stepStreams
	steps["before-outage"] = stepBeforeOutage
	steps["after-outage"] = stepAfterOutage
}

func (b *box) bundles() string { return filepath.Join(containerd.LayoutFor(b.dataDir).State, "tasks") }

func (b *box) daemonWithImage(t *testing.T) *containerd.Daemon {
	t.Helper()
	d := b.daemon(t)
	if _, err := d.ImportImages(testContext(t), bytes.NewReader(dockerArchive(t, "busybox:test")), nil); err != nil {
		t.Fatal(err)
	}
	return d
}

// wantNothingLeft checks that removed pods have left no processes, bundles or mounts.
func (b *box) wantNothingLeft(t *testing.T) {
	t.Helper()
	eventually(t, "the end of all monitors", func() bool { return len(processesOf(t, b.in.RunDir())) == 0 })
	if left := append(glob(t, b.bundles()+"/*"), mountsOf(t, b.in.RunDir())...); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

// TestSandboxNamespaces checks what the containers of a pod share with each other and with the host.
func TestSandboxNamespaces(t *testing.T) { newBox(t).step(t, "namespaces") }

func stepNamespaces(t *testing.T, b *box) {
	d := b.daemonWithImage(t)
	const pod, container, node = runtimeapi.NamespaceMode_POD, runtimeapi.NamespaceMode_CONTAINER, runtimeapi.NamespaceMode_NODE
	for i, c := range []struct {
		modes *runtimeapi.NamespaceOption
		want  string
		// processes is the number of monitored processes, which includes the pause container.
		processes int
	}{
		{&runtimeapi.NamespaceOption{Pid: container}, "net:pod uts:pod ipc:pod pid:container ", 2},
		{&runtimeapi.NamespaceOption{Pid: pod}, "net:pod uts:pod ipc:pod pid:pod ", 3},
		{&runtimeapi.NamespaceOption{Pid: node}, "net:pod uts:pod ipc:pod pid:host ", 2},
		{&runtimeapi.NamespaceOption{Pid: container, Ipc: node}, "net:pod uts:pod ipc:host pid:container ", 2},
		{&runtimeapi.NamespaceOption{Pid: container, Network: node}, "net:host uts:host ipc:pod pid:container ", 2},
	} {
		config := b.podConfig(fmt.Sprint("pod-", i))
		if config.Linux.SecurityContext.NamespaceOptions = c.modes; c.modes.Network == node {
			config.Hostname = ""
		}
		p := b.runPod(t, d, config)
		// The background process must be killed as well, also if it does not end with a PID namespace.
		one, two := p.start(t, d, "one", nil, "sh", "-c", "sleep 1000 & exec sleep 1000"), p.start(t, d, "two", nil, "sleep", "1000")
		if got := sharing(t, d, one, two); got != c.want {
			t.Errorf("%v: got %s, want %s", c.modes, got, c.want)
		}
		if got := len(glob(t, b.bundles()+"/*/pid")); got != c.processes {
			t.Errorf("%v: %d processes, want %d", c.modes, got, c.processes)
		}
		removePod(t, d, p.ID)
		b.wantNothingLeft(t)
	}
	testSandboxSettings(t, b, d)
}

// sharing says for each kind of namespace who has the same one as the first container.
func sharing(t *testing.T, d *containerd.Daemon, one, two string) (result string) {
	for _, kind := range []string{"net", "uts", "ipc", "pid"} {
		path := "/proc/self/ns/" + kind
		host, _ := os.Readlink(path)
		first, _ := execIn(t, d, one, "readlink", path)
		second, _ := execIn(t, d, two, "readlink", path)
		switch first {
		case host + "\n":
			result += kind + ":host "
		case second:
			result += kind + ":pod "
		default:
			result += kind + ":container "
		}
	}
	return result
}

func testSandboxSettings(t *testing.T, b *box, d *containerd.Daemon) {
	files := []string{"/proc/sys/kernel/hostname", "/proc/sys/kernel/msgmni", "/proc/sys/net/core/somaxconn", "/proc/sys/vm/swappiness"}
	onHost := func() (all string) {
		for _, name := range files {
			value, _ := os.ReadFile(name)
			all += string(value)
		}
		return all
	}
	before := onHost()
	config := b.podConfig("tuned")
	config.Linux.Sysctls = map[string]string{"kernel.msgmni": "77", "net.core.somaxconn": "78"}
	p := b.runPod(t, d, config)
	if out, _ := execIn(t, d, p.start(t, d, "c", nil, "sleep", "1000"), append([]string{"cat"}, files[:3]...)...); out != "tuned\n77\n78\n" {
		t.Errorf("host name and sysctls: %q", out)
	}
	// It must not end up in the host's namespace for want of the sandbox's.
	stray := p.containerConfig("stray", "true")
	stray.Linux.SecurityContext.NamespaceOptions = &runtimeapi.NamespaceOption{Pid: runtimeapi.NamespaceMode_POD}
	if _, err := p.run(t, d, stray); err == nil || !strings.Contains(err.Error(), "the sandbox has no pid namespace") {
		t.Errorf("a container that joins a missing namespace: %v", err)
	}
	removePod(t, d, p.ID)

	swappiness, _ := os.ReadFile(files[3]) // so that the host stays as it is if the test fails
	for name, value := range map[string]string{"vm.swappiness": string(swappiness), "net.missing": "1", "kernel.msgmni": "nonsense"} {
		config := b.podConfig("refused")
		config.Linux.Sysctls = map[string]string{name: value}
		if _, err := d.Runtime().RunPodSandbox(testContext(t), &runtimeapi.RunPodSandboxRequest{Config: config}); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("sysctl %s: %v", name, err)
		}
	}
	if after := onHost(); after != before {
		t.Errorf("the host has changed from %q to %q", before, after)
	}
	b.wantNothingLeft(t)
}

// stream connects to a URL of Exec or Attach, and returns the output. stdin may be nil.
func stream(t *testing.T, address string, stdin io.Reader, tty bool) (string, error) {
	t.Helper()
	u, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	executor, err := remotecommand.NewSPDYExecutor(&rest.Config{}, "POST", u)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	err = executor.StreamWithContext(testContext(t), remotecommand.StreamOptions{Stdin: stdin, Stdout: &out, Tty: tty})
	return out.String(), err
}

// typed returns an input that stays open after a text, as a keyboard does.
func typed(t *testing.T, text string) io.Reader {
	r, w := io.Pipe()
	t.Cleanup(func() { w.Close() })
	return io.MultiReader(strings.NewReader(text), r)
}

// endless is an input that never ends.
type endless struct{}

func (endless) Read(p []byte) (int, error) { return copy(p, strings.Repeat("y\n", 1000)), nil }

func TestExecStreams(t *testing.T) { newBox(t).step(t, "streams") }

func stepStreams(t *testing.T, b *box) {
	d := b.daemonWithImage(t)
	p := b.runPod(t, d, b.podConfig("streams"))
	id := p.start(t, d, "c", nil, "sleep", "1000")
	for _, c := range []struct {
		script string
		stdin  io.Reader
		tty    bool
		want   string
	}{
		{"wc -c", strings.NewReader(strings.Repeat("x", 1<<20)), false, "1048576\n"},
		{"head -n 2", endless{}, false, "y\ny\n"},
		{"echo again >/dev/stdout", nil, false, "again\n"},
		{"read word; test -t 0 && echo got $word", typed(t, "it\n"), true, "it\r\ngot it\r\n"},
		{"seq 20000", nil, true, "19999\r\n20000\r\n"},
		{"trap '' HUP; sleep 1000 & echo left", nil, true, "left\r\n"},
	} {
		resp, err := d.Runtime().Exec(testContext(t), &runtimeapi.ExecRequest{
			ContainerId: id, Cmd: []string{"sh", "-c", c.script}, Stdin: c.stdin != nil, Stdout: true, Tty: c.tty,
		})
		if err != nil {
			t.Fatal(err)
		}
		if out, err := stream(t, resp.Url, c.stdin, c.tty); err != nil || !strings.HasSuffix(out, c.want) {
			t.Errorf("%s: output ends with %q, want %q; error %v", c.script, out[max(0, len(out)-50):], c.want, err)
		}
	}
	removePod(t, d, p.ID)
	b.wantNothingLeft(t)
}

// outage has the IDs of the pod and the containers of TestOutage, by name.
type outage map[string]string

// TestOutage checks what happens to containers while no daemon runs.
func TestOutage(t *testing.T) {
	b := newBox(t)
	b.step(t, "before-outage")
	var ids outage
	b.load(t, "outage", &ids)
	for _, pid := range b.monitorsOf(t, ids["orphan"]) {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
	}
	// Another process keeps the output open, as one in the same pod can.
	pid, _ := os.ReadFile(filepath.Join(b.bundles(), ids["held"], "pid"))
	output, err := os.OpenFile("/proc/"+string(pid)+"/fd/1", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	if err := os.WriteFile(filepath.Join(b.dataDir, "shared", "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"last-words", "last-words-tty", "oom", "held"} {
		pid, _ := os.ReadFile(filepath.Join(b.bundles(), ids[name], "pid"))
		eventually(t, "the end of "+name, func() bool { return len(glob(t, "/proc/"+string(pid))) == 0 })
	}
	eventually(t, "the orphan's output", func() bool { return len(glob(t, filepath.Join(b.dataDir, "shared", "wrote"))) > 0 })
	b.step(t, "after-outage")
}

func (b *box) monitorsOf(t *testing.T, container string) (pids []int) {
	for _, name := range glob(t, "/proc/[0-9]*/cmdline") {
		if args, _ := os.ReadFile(name); bytes.Contains(args, []byte("container-monitor\x00"+filepath.Join(b.bundles(), container)+"\x00")) {
			var pid int
			fmt.Sscanf(name, "/proc/%d/", &pid)
			pids = append(pids, pid)
		}
	}
	if len(pids) != 2 {
		t.Fatalf("container %s has the monitors %v", container, pids)
	}
	return pids
}

func stepBeforeOutage(t *testing.T, b *box) {
	d := b.daemonWithImage(t)
	shared := filepath.Join(b.dataDir, "shared")
	if err := os.MkdirAll(shared, 0o755); err != nil {
		t.Fatal(err)
	}
	p := b.runPod(t, d, b.podConfig("outage"))
	ids := outage{"pod": p.ID}
	const wait = "until test -e /shared/go; do sleep 0.05; done; "
	for name, script := range map[string]string{
		"last-words":     wait + "echo last words; exit 3",
		"last-words-tty": wait + "echo last words; exit 4",
		"held":           wait + "exit 7",
		"oom":            wait + "exec dd if=/dev/zero of=/dev/null bs=200M",
		"orphan":         wait + "echo unheard && touch /shared/wrote; exec sleep 1000",
		"input":          "read code; exit $code",
		"input-tty":      "read code; exit $code",
	} {
		config := p.containerConfig(name, "sh", "-c", script)
		config.Mounts = []*runtimeapi.Mount{{HostPath: shared, ContainerPath: "/shared"}}
		config.Tty, config.Stdin = strings.HasSuffix(name, "-tty"), strings.HasPrefix(name, "input")
		config.Linux.Resources.MemoryLimitInBytes, config.Linux.Resources.MemorySwapLimitInBytes = 32<<20, 32<<20
		ids[name] = p.mustRun(t, d, config)
	}
	b.save(t, "outage", ids)
}

func stepAfterOutage(t *testing.T, b *box) {
	d := b.daemon(t)
	var ids outage
	b.load(t, "outage", &ids)
	for name, code := range map[string]string{"input": "5\n", "input-tty": "6\n"} {
		tty := strings.HasSuffix(name, "-tty")
		resp, err := d.Runtime().Attach(testContext(t), &runtimeapi.AttachRequest{ContainerId: ids[name], Stdin: true, Stdout: true, Tty: tty})
		if err == nil {
			_, err = stream(t, resp.Url, typed(t, code), tty)
		}
		if err != nil {
			t.Errorf("attach to %s: %v", name, err)
		}
	}
	if s := status(t, d, ids["orphan"]); s.State != runtimeapi.ContainerState_CONTAINER_RUNNING {
		t.Errorf("a container without monitors is %s", s.State)
	}
	for name, want := range map[string]string{
		"last-words": "3 Error", "last-words-tty": "4 Error", "oom": "137 OOMKilled", "held": "7 Error", "input": "5 Error", "input-tty": "6 Error",
	} {
		eventually(t, "the end of "+name, func() bool { return status(t, d, ids[name]).State == runtimeapi.ContainerState_CONTAINER_EXITED })
		if s := status(t, d, ids[name]); fmt.Sprint(s.ExitCode, " ", s.Reason) != want {
			t.Errorf("%s: exit code %d, reason %s, want %s", name, s.ExitCode, s.Reason, want)
		}
	}
	for name, want := range map[string]string{"last-words": "last words", "last-words-tty": "last words", "orphan": "unheard"} {
		eventually(t, "the log of "+name, func() bool {
			log, _ := os.ReadFile(filepath.Join(b.dataDir, "logs", "outage", name+".log"))
			return strings.Contains(string(log), want)
		})
	}
	p := pod{ids["pod"], b.podConfig("outage")}
	if got := sharing(t, d, ids["orphan"], p.start(t, d, "new", nil, "sleep", "1000")); got != "net:pod uts:pod ipc:pod pid:container " {
		t.Errorf("a container that has started after the outage: %s", got)
	}
	removePod(t, d, p.ID)
	b.wantNothingLeft(t)
}
