package containerd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// Pod is a pod with a running container, with which Assumptions are checked.
type Pod struct {
	Sandbox, Container, Image string
	// ShimSandbox and ShimContainer belong to a second pod, which has a shim.
	ShimSandbox, ShimContainer string
}

// Assumptions are the assumptions of internals.go about a running daemon. If one does not hold
// after an upgrade of containerd, look at Source in containerd's source code. TestAssumptions
// checks them.
var Assumptions = []struct {
	What, Source string
	Check        func(ctx context.Context, d *Daemon, p Pod) error
}{
	{
		"each task has a bundle, which names its shim and its runc",
		"core/runtime/v2/bundle.go, core/runtime/v2/binary.go, cmd/containerd-shim-runc-v2/runc/container.go",
		func(_ context.Context, d *Daemon, p Pod) error {
			if shims := filepath.Dir(d.cfg.Shim); !startedFrom(filepath.Join(d.cfg.taskBundles(), p.ShimSandbox), shims) {
				return fmt.Errorf("the sandbox's bundle does not name %s", shims)
			}
			options, err := os.ReadFile(filepath.Join(d.cfg.taskBundles(), p.ShimContainer, "options.json"))
			if err == nil && !strings.Contains(string(options), d.cfg.Runc) {
				err = fmt.Errorf("the container's options do not name %s: %s", d.cfg.Runc, options)
			}
			return err
		},
	},
	{
		"a bundle tells where its shim listens for ttrpc",
		"core/runtime/v2/shim_manager.go: restoreBootstrapParams",
		func(ctx context.Context, d *Daemon, p Pod) error {
			state, err := taskState(ctx, filepath.Join(d.cfg.taskBundles(), p.ShimContainer), p.ShimContainer)
			if err == nil && state.GetStatus() != tasktypes.Status_RUNNING {
				err = fmt.Errorf("the shim says %v of a running container", state)
			}
			return err
		},
	},
	{
		"a shim runs in its bundle, and is given the daemon's address",
		"core/runtime/v2/command.go",
		func(_ context.Context, d *Daemon, p Pod) error {
			found, err := shims(d.cfg.grpcAddress())
			if err != nil || len(found) != 1 {
				return fmt.Errorf("found the shims %v, %w", found, err)
			}
			cwd, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", found[0]))
			if err == nil && cwd != filepath.Join(d.cfg.taskBundles(), p.ShimSandbox) {
				err = fmt.Errorf("the shim runs in %s", cwd)
			}
			return err
		},
	},
	{
		"CRI checkpoints a container's status",
		"internal/cri/store/container/status.go",
		func(_ context.Context, d *Daemon, p Pod) error {
			c, err := d.cfg.readCheckpoint(p.Container)
			if err == nil && (!c.running() || c.fields["ExitCode"] == nil) {
				err = fmt.Errorf("the checkpoint of a running container has %v", c.fields)
			}
			return err
		},
	},
	{
		"a container has a directory for its processes' pipes",
		"internal/cri/server/container_execsync.go, internal/cri/io/exec_io.go",
		func(_ context.Context, d *Daemon, p Pod) error {
			_, err := os.Stat(d.cfg.execPipes(p.Container))
			return err
		},
	},
	{
		"runc's state is below the namespace",
		"cmd/containerd-shim-runc-v2/process/init.go: NewRunc",
		func(_ context.Context, d *Daemon, p Pod) error {
			_, err := os.Stat(filepath.Join(d.cfg.runcState(), p.Container))
			return err
		},
	},
	{
		"a sandbox records the file that holds its network namespace",
		"internal/cri/server/sandbox_run.go, internal/cri/store/sandbox/metadata.go",
		func(ctx context.Context, d *Daemon, p Pod) error {
			files, err := d.cfg.sandboxNetNS()
			if err != nil || len(files) != 1 {
				return fmt.Errorf("found the network namespaces %v, %w", files, err)
			}
			s, err := d.services.client.SandboxStore().Get(namespaces.WithNamespace(ctx, namespace), p.Sandbox)
			if err == nil && netNSPath(s) != "/var/run/netns/"+filepath.Base(files[0]) {
				err = fmt.Errorf("the sandbox does not name %s", files[0])
			}
			return err
		},
	},
	{
		"pods only change the buckets that durableState ignores, and images change others",
		"core/metadata/buckets.go",
		func(ctx context.Context, d *Daemon, p Pod) error {
			ctx, c := namespaces.WithNamespace(ctx, namespace), d.services.client
			state := func() string {
				d.metadata.mu.Lock()
				defer d.metadata.mu.Unlock()
				return d.metadata.durable
			}
			before := state()
			_, errLease := c.LeasesService().Create(ctx, leases.WithRandomID())
			_, errContainer := c.ContainerService().Update(ctx, containers.Container{ID: p.Container, Labels: map[string]string{"a": "b"}}, "labels.a")
			_, errSnapshot := c.SnapshotService(snapshotterOverlay).Update(ctx, snapshots.Info{Name: p.Container, Labels: map[string]string{"a": "b"}}, "labels.a")
			ofPod := state()
			_, errImage := c.ImageService().Update(ctx, images.Image{Name: p.Image, Labels: map[string]string{"a": "b"}}, "labels.a")
			if err := errors.Join(errLease, errContainer, errSnapshot, errImage); err != nil || ofPod != before || state() == before {
				return fmt.Errorf("the state was %q, then %q, then %q: %w", before, ofPod, state(), err)
			}
			return nil
		},
	},
	{
		"CRI labels its containers, and the keys of their snapshots begin with its namespace",
		"internal/cri/labels/labels.go, core/metadata/snapshot.go: createKey",
		func(ctx context.Context, d *Daemon, p Pod) error {
			all, err := d.services.client.ContainerService().List(namespaces.WithNamespace(ctx, namespace), criContainerFilter)
			if err != nil || len(all) != 2 {
				return fmt.Errorf("found %d containers, want those of two pods: %w", len(all), err)
			}
			database, err := os.ReadFile(d.cfg.workingCopy(d.cfg.snapshotsDB(snapshotterOverlay)))
			if key := regexp.MustCompile(`k8s\.io/\d+/` + p.Container).Find(database); !isOfCRI(string(key)) {
				return fmt.Errorf("found the key %q: %w", key, err)
			}
			return nil
		},
	},
	{
		"CRI lists the images with its label, and knows which are pinned",
		"internal/cri/labels/labels.go",
		func(ctx context.Context, d *Daemon, p Pod) error {
			resp, err := d.Images().ListImages(ctx, &runtimeapi.ListImagesRequest{})
			if err != nil {
				return err
			}
			for name, pinned := range map[string]bool{p.Image: false, d.cfg.Pause.Name: true} {
				if !slices.ContainsFunc(resp.Images, func(i *runtimeapi.Image) bool { return slices.Contains(i.RepoTags, name) && i.Pinned == pinned }) {
					return fmt.Errorf("%s with pinned=%v is not among %v", name, pinned, resp.Images)
				}
			}
			return nil
		},
	},
}

// TestSource checks that texts from containerd's source, on which this package and the shim in
// internal/programs rely, still exist. If one is missing, look for its replacement.
func TestSource(t *testing.T) {
	const containerd = "github.com/containerd/containerd/v2"
	texts := map[string][]string{
		// Longer directories are rejected; see Config.validate.
		"core/runtime/v2/socket_linux.go": {fmt.Sprintf("maxSocketDirLen = %d\n", maxSocketDir)},
		// The name of a bundle while it is being deleted; see deletedBundles.
		"core/runtime/v2/bundle.go": {`fmt.Sprintf(".%s", filepath.Base(path))`},
		// See Daemon.setEnvironment.
		"pkg/archive/compression/compression.go": {disablePigz, disableIgzip},
		// With this message, CRI exits the process; see routeLogs.
		"plugins/cri/cri.go": {`Fatal("Failed to run CRI service")`},
		// See runtime/shim.
		"pkg/oom/v1/v1.go": {`Error("cgroups: epoll wait")`},
	}
	for file, wanted := range texts {
		source, err := os.ReadFile(filepath.Join(moduleDir(t, containerd), file))
		if err != nil {
			t.Error(err)
		}
		for _, text := range wanted {
			if !strings.Contains(string(source), text) {
				t.Errorf("%s no longer contains %s", file, text)
			}
		}
	}
	messages := []string{noCNIConfig}
	for _, m := range harmlessMessages {
		messages = append(messages, m.beginnings...)
	}
	for _, module := range []string{containerd, "github.com/containerd/ttrpc", "github.com/containerd/go-cni", "github.com/containerd/nri"} {
		messages = missing(t, moduleDir(t, module), messages)
	}
	for _, m := range messages {
		t.Errorf("containerd no longer logs %q: see harmlessMessages", m)
	}
}

// moduleDir returns the directory of a module in the version that the build uses.
func moduleDir(t *testing.T, module string) string {
	t.Helper()
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", module).Output()
	if err != nil {
		t.Fatalf("go list -m %s: %v", module, err)
	}
	return strings.TrimSpace(string(out))
}

// missing returns the texts that do not occur in any Go file of a directory, except for tests.
func missing(t *testing.T, dir string, texts []string) []string {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		texts = slices.DeleteFunc(texts, func(text string) bool { return strings.Contains(string(source), text) })
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return texts
}

func TestCheckpoint(t *testing.T) {
	l := Layout{State: t.TempDir()}
	path := filepath.Join(l.criContainers(), "id", "status")
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	write := func(s string) {
		if err := os.WriteFile(path, []byte(s), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for content, running := range map[string]bool{
		`{"Version":"v1","CreatedAt":1,"StartedAt":0,"FinishedAt":0}`: false,
		`{"Version":"v1","CreatedAt":1,"StartedAt":2,"FinishedAt":0}`: true,
		`{"Version":"v1","CreatedAt":1,"StartedAt":2,"FinishedAt":3}`: false,
		`{"Version":"v9","CreatedAt":1,"StartedAt":2,"FinishedAt":0}`: false,
	} {
		write(content)
		if c, err := l.readCheckpoint("id"); err != nil || c.running() != running {
			t.Errorf("%s: running %v, %v; want %v", content, c.running(), err, running)
		}
	}
	write(`{"Version":"v1","StartedAt":2,"FinishedAt":0,"ExitCode":0,"Resources":{"linux":{"cpu_shares":128}},"Later":"kept"}`)
	c, err := l.readCheckpoint("id")
	if err != nil {
		t.Fatal(err)
	}
	if err := c.markExited(time.Unix(5, 7), 137); err != nil {
		t.Fatal(err)
	}
	data, _ := os.ReadFile(path)
	var got struct {
		FinishedAt int64
		ExitCode   int32
		Later      string
		Resources  map[string]any
	}
	if err := json.Unmarshal(data, &got); err != nil || got.FinishedAt != 5_000_000_007 || got.ExitCode != 137 || got.Later != "kept" || got.Resources == nil {
		t.Errorf("completed checkpoint is %s, %v", data, err)
	}
	write("{torn")
	if _, err := l.readCheckpoint("id"); err == nil {
		t.Error("no error for a damaged checkpoint")
	}
}

func TestIsShim(t *testing.T) {
	args := func(s ...string) []byte { return []byte(strings.Join(s, "\x00") + "\x00") }
	const addr = "/run/skiff/aa/containerd.sock"
	for _, c := range []struct {
		cmdline []byte
		want    bool
	}{
		{args("/x/containerd-shim-runc-v2", "-namespace", "k8s.io", "-id", "1", "-address", addr), true},
		{args("/x/containerd-shim-runc-v2", "-namespace", "k8s.io", "-id", "1", "-address", addr+"2"), false},
		{args("/x/containerd-shim-runc-v2", "-address"), false},
		{args("/usr/bin/containerd-shim-runsc-v1", "-namespace", "k8s.io", "-address", addr, "-id", "1"), true},
		{args("/bin/grep", "-address", addr), false},
		{nil, false},
	} {
		if got := isShim(c.cmdline, addr); got != c.want {
			t.Errorf("isShim(%q) = %v", c.cmdline, got)
		}
	}
}

func TestInUse(t *testing.T) {
	l := Layout{State: t.TempDir()}
	if l.InUse("/data/bin/old") {
		t.Error("in use without any task")
	}
	bundle := filepath.Join(l.taskBundles(), "id")
	if err := os.MkdirAll(bundle, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(bundle, "shim-binary-path"), []byte("/data/bin/old/containerd-shim-runc-v2"), 0o600); err != nil {
		t.Fatal(err)
	}
	if !l.InUse("/data/bin/old") || l.InUse("/data/bin/ol") || l.InUse("/data/bin/new") {
		t.Error("InUse is wrong")
	}
}
