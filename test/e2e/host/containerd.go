package host

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/cri/remote"
	"skiff/test/image"
)

// Containerd is Debian's containerd on a host, for --container-runtime-endpoint.
type Containerd struct {
	// Socket is its CRI socket, and Root has its images. ConfDir and BinDir are its directories for CNI.
	Socket, Root, ConfDir, BinDir string

	h *Host
	// programs has the executables, and dir all other files.
	programs, dir string
	cmd           *exec.Cmd
}

const sandboxImage = "skiff.test/sandbox:v1"

// containerdConfig only moves directories, and adapts to a machine without a registry and CAP_SYS_RESOURCE.
const containerdConfig = `version = 2
root = "%[1]s/root"
state = "/run/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt"]
grpc.address = "%[1]s/containerd.sock"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "` + sandboxImage + `"
restrict_oom_score_adj = true
netns_mounts_under_state_dir = true
registry.config_path = "%[1]s/certs.d"
cni = {conf_dir = "%[1]s/net.d", bin_dir = "%[1]s/bin"}
`

// StartContainerd starts the containerd of a Debian release on a host with its own mounts (see Config.ResolvConf).
// It is removed with the host.
func (h *Host) StartContainerd(release string) *Containerd {
	h.t.Helper()
	if h.place.view == nil {
		h.t.Fatal("containerd always uses /run/containerd, so its host needs a ResolvConf")
	}
	programs, err := debianContainerd(release)
	if err != nil {
		h.t.Fatal(err)
	}
	dir := filepath.Join(h.Dir, "containerd")
	c := &Containerd{Socket: dir + "/containerd.sock", Root: dir + "/root", ConfDir: dir + "/net.d", BinDir: dir + "/bin", h: h, programs: programs, dir: dir}
	h.must("sh", []string{"-c", `mkdir -p /run/containerd "$1" && mount -t tmpfs containerd /run/containerd && cp "$0/loopback" "$1"`, programs, c.BinDir})
	c.write("config.toml", fmt.Appendf(nil, containerdConfig, dir))
	h.containerd = c
	c.Start()
	busybox, err := os.ReadFile("/bin/busybox")
	if err != nil {
		h.t.Fatal(err)
	}
	archive, err := image.Image{
		Name: sandboxImage, Arch: runtime.GOARCH, Entrypoint: []string{"/busybox", "sleep", "1000000"}, Files: []image.File{{Name: "busybox", Mode: 0o755, Data: busybox}},
	}.Archive()
	if err != nil {
		h.t.Fatal(err)
	}
	c.Import(c.write("sandbox.tar", archive))
	return c
}

// debianContainerd runs scripts/containerd, which is in the main module.
func debianContainerd(release string) (string, error) {
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "skiff").Output()
	if err != nil {
		return "", fmt.Errorf("find the project: %w", err)
	}
	cmd := exec.Command(filepath.Join(strings.TrimSpace(string(root)), "scripts", "containerd"), release)
	cmd.Stderr = os.Stderr
	dir, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("scripts/containerd: %w", err)
	}
	return strings.TrimSpace(string(dir)), nil
}

func (c *Containerd) write(name string, data []byte) string {
	c.h.t.Helper()
	path := filepath.Join(c.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, data, 0o600)); err != nil {
		c.h.t.Fatal(err)
	}
	return path
}

// Flags returns those with which a server or an agent uses it.
func (c *Containerd) Flags() []string {
	return []string{"--container-runtime-endpoint", "unix://" + c.Socket}
}

// Import imports an image archive.
func (c *Containerd) Import(archive string) {
	c.h.t.Helper()
	c.Ctr("images", "import", archive)
}

// Ctr runs ctr in the namespace of pods, and returns its output.
func (c *Containerd) Ctr(args ...string) string {
	c.h.t.Helper()
	return c.h.must(filepath.Join(c.programs, "ctr"), append([]string{"--address", c.Socket, "--namespace", "k8s.io"}, args...))
}

// Mirror makes it pull the images of a registry from a URL.
func (c *Containerd) Mirror(registry, url string) {
	c.h.t.Helper()
	c.write("certs.d/"+registry+"/hosts.toml", fmt.Appendf(nil, "[host.%q]\ncapabilities = [\"pull\", \"resolve\"]\n", url))
}

// Start starts the daemon, and returns when CRI answers.
func (c *Containerd) Start() {
	c.h.t.Helper()
	log, err := os.OpenFile(filepath.Join(c.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		c.h.t.Fatal(err)
	}
	defer log.Close()
	cmd := c.h.Command(context.Background(), filepath.Join(c.programs, "containerd"), "--config", filepath.Join(c.dir, "config.toml"))
	cmd.Env = append(cmd.Env, "PATH="+c.programs+":"+os.Getenv("PATH"))
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		c.h.t.Fatal(err)
	}
	c.cmd = cmd
	err = c.eachSandbox(func(context.Context, *remote.Client, string) error { return nil })
	if err != nil {
		text, _ := os.ReadFile(log.Name())
		c.h.t.Fatalf("containerd does not answer: %v\n%s", err, text)
	}
}

// Kill kills the daemon and removes its socket. Containers keep running.
func (c *Containerd) Kill() {
	_ = c.cmd.Process.Kill() // it may have crashed
	_ = c.cmd.Wait()
	_ = os.Remove(c.Socket)
	c.cmd = nil
}

// eachSandbox calls do for each sandbox, and starts again after an error until its patience ends.
func (c *Containerd) eachSandbox(do func(ctx context.Context, rt *remote.Client, id string) error) error {
	rt, err := remote.Dial(c.Socket)
	if err != nil {
		return err
	}
	defer rt.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for ; ; time.Sleep(50 * time.Millisecond) {
		list, err := rt.ListPodSandbox(ctx, &runtimeapi.ListPodSandboxRequest{})
		for _, s := range list.GetItems() {
			err = errors.Join(err, do(ctx, rt, s.Id))
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// remove removes all pods, and ends the daemon. c may be nil.
func (c *Containerd) remove() {
	if c == nil {
		return
	}
	if c.cmd == nil {
		c.Start()
	}
	defer c.Kill()
	err := c.eachSandbox(func(ctx context.Context, rt *remote.Client, id string) error {
		_, err := rt.StopPodSandbox(ctx, &runtimeapi.StopPodSandboxRequest{PodSandboxId: id})
		if err == nil {
			_, err = rt.RemovePodSandbox(ctx, &runtimeapi.RemovePodSandboxRequest{PodSandboxId: id})
		}
		return err
	})
	if err != nil {
		c.h.t.Errorf("%s: remove containerd's pods: %v", c.h.Name, err)
	}
}
