package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/agent/kubelet"
	"skiff/agent/kubelet/rootdir"
	"skiff/internal/cli/check"
	"skiff/internal/cli/install"
	"skiff/internal/files/datadir"
	"skiff/internal/host/distribution"
	"skiff/internal/host/hostnet"
	"skiff/internal/host/initsystem"
	"skiff/internal/host/mounts"
	"skiff/internal/host/wellknown"
	"skiff/internal/migrate/boxes"
	"skiff/internal/migrate/freeze"
	"skiff/internal/migrate/halt"
	"skiff/internal/migrate/k3s"
	"skiff/internal/migrate/move"
	"skiff/internal/migrate/objects"
	"skiff/internal/printable"
	"skiff/internal/protocol/handover"
	"skiff/internal/protocol/volumeapi"
	"skiff/runtime/cri/remote"
)

// k3sLook is what a look at the box has found. Only a move that begins has it.
type k3sLook struct {
	node    *k3s.Node
	version string
	// settings are those of k3s, and parsed is what Skiff makes of them.
	settings *k3s.Plan
	parsed   parsedSettings
	plan     *objects.Plan
	// unread are the APIs that the plan lacks, and others the boxes that move later.
	unread    []objects.Note
	others    []boxes.Box
	placement *move.Placement
	// described is what the cluster says about a further box.
	described handover.Response
	// images says what becomes of them, and imageSpace how many bytes they need.
	images     []k3s.Line
	imageSpace int64
	// slowest is the pod that may take longest to stop, and grace is how long.
	slowest string
	grace   time.Duration
	// blockers keep the box from moving, and warnings do not.
	blockers, warnings []string
}

// lookAtK3s finds out what a move would do. It changes nothing.
func lookAtK3s(c *cli.Context) (*k3sBox, error) {
	line, err := lineOf(c)
	if err != nil {
		return nil, err
	}
	dir, err := peekDataDir(c)
	if err != nil {
		return nil, err
	}
	n, err := k3s.Find("")
	if errors.Is(err, k3s.ErrNotFound) && roleOf(dir) != "" {
		return nil, errors.New("this box has Skiff already, and no service of k3s; for applications of another cluster, use --from-kubeconfig")
	}
	if err == nil {
		err = checkUninstalled(dir)
	}
	if err != nil {
		return nil, err
	}
	b := newK3sBox(c, journalFor(n, dir, c.Duration("timeout")))
	b.node, b.journal.Line = n, line
	looks := []func(context.Context) error{b.checkK3s, b.checkFrozen, b.readCluster}
	if line != nil {
		looks = []func(context.Context) error{b.checkK3s, b.readNode}
	}
	for _, look := range append(looks, b.convertSettings, b.lookAtRuntime, b.checkBox) {
		if err := look(c.Context); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// checkUninstalled returns an error if Skiff has a cluster here, which a move would replace.
func checkUninstalled(dir string) error {
	record, err := install.ReadRecord("/")
	if err != nil {
		return err
	}
	if record != nil || roleOf(dir) != "" {
		return fmt.Errorf("skiff is on this box already, and a move would replace its cluster: if you no longer need that, run `skiff uninstall%s` first", dataDirArgument(dir))
	}
	return nil
}

func journalFor(n *k3s.Node, dir string, timeout time.Duration) *move.Journal {
	j := &move.Journal{Timeout: timeout, Node: n.Name, Role: datadir.Server, DataDir: dir, K3s: move.K3s{
		Service: n.Service.Name, ServiceFile: n.Service.File, Enabled: n.Service.Enabled, Program: n.Program, DataDir: n.DataDir, KubeletDir: n.KubeletDir(),
		Guards: slices.Compact([]string{filepath.Join(n.ConfigFile()+".d", k3s.GuardFile), distribution.K3sGuard}),
	}}
	if n.Agent {
		j.Role = datadir.Agent
	}
	return j
}

// ifBegun ends the advice for a k3s without an API.
const ifBegun = "; if another server has moved already, `skiff status` there prints the line for this box"

func (b *k3sBox) checkK3s(ctx context.Context) (err error) {
	n, first := b.node, b.journal.Line == nil
	switch {
	case !strings.EqualFold(b.system.Name(), n.Service.Init):
		return fmt.Errorf("k3s is a service of %s, but this box runs %s, so k3s could not be started again: use --from-kubeconfig on another box", n.Service.Init, b.system.Name())
	case first && n.Agent:
		return fmt.Errorf("this box is an agent of k3s: run `skiff migrate k3s` on a server first, which prints the line for this box")
	case first && n.PID == 0:
		return fmt.Errorf("k3s is not running, and its objects are read through its API: run `%s`, and try again when its pods are ready"+ifBegun, startCommand(n))
	case first && !n.AdminExpiry().IsZero() && time.Now().After(n.AdminExpiry()):
		return fmt.Errorf("the certificates of k3s expired on %s: restart k3s, which renews them, and try again", n.AdminExpiry().Format(time.DateOnly))
	case halt.InPod(n.KubeletDir()):
		return fmt.Errorf("this command runs in a pod of k3s, and would be stopped with it: log in to the box directly, or start it with systemd-run")
	case n.Removes(b.journal.DataDir):
		return usagef("data-dir: %s would be deleted with k3s; choose another directory", b.journal.DataDir)
	}
	if b.version, err = n.Version(ctx); err != nil {
		return err
	}
	return k3s.CheckVersion(b.version)
}

func startCommand(n *k3s.Node) string {
	if n.Service.Init == "systemd" {
		return "systemctl start " + n.Service.Name
	}
	return "rc-service " + n.Service.Name + " start"
}

// k3sAPI returns the administrator's access to k3s.
func (b *k3sBox) k3sAPI() (*rest.Config, kubernetes.Interface, error) {
	n, err := k3s.Find(b.journal.K3s.Service)
	if err != nil {
		return nil, nil, err
	}
	cfg, err := n.RESTConfig()
	if err != nil {
		return nil, nil, err
	}
	cfg.Timeout, cfg.WarningHandler = time.Minute, rest.NoWarnings{}
	client, err := kubernetes.NewForConfig(cfg)
	return cfg, client, err
}

func (b *k3sBox) checkFrozen(ctx context.Context) error {
	_, client, err := b.k3sAPI()
	if err != nil {
		return err
	}
	if _, err := client.Discovery().RESTClient().Get().AbsPath("/readyz").DoRaw(ctx); err != nil {
		return fmt.Errorf("k3s is running, but its API is not ready: wait until `k3s kubectl get nodes` works, and try again"+ifBegun+" (%s)", strings.Join(strings.Fields(err.Error()), " "))
	}
	return freeze.Check(ctx, client, b.freezer())
}

func (b *k3sBox) layout() (move.Layout, error) {
	l := move.Layout{
		K3sDir: b.node.DataDir, Storage: b.node.StorageDir(), Volumes: filepath.Join(b.journal.DataDir, datadir.VolumesDir),
		Removes: b.node.Removes, Shared: []string{rootdir.Path},
	}
	for _, p := range wellknown.Paths {
		l.Shared = append(l.Shared, p.At)
	}
	var err error
	l.MountPoints, err = mounts.At("/")
	return l, err
}

// readCluster reads the objects of k3s, and decides about them and their volumes.
func (b *k3sBox) readCluster(ctx context.Context) error {
	cfg, _, err := b.k3sAPI()
	if err != nil {
		return err
	}
	listing, err := objects.Read(ctx, cfg, objects.ReadOptions{})
	if err != nil {
		return fmt.Errorf("read the objects of k3s: %w", err)
	}
	layout, err := b.layout()
	if err != nil {
		return err
	}
	j := b.journal
	b.plan, err = objects.Decide(listing, objects.Options{VolumePath: layout.VolumePath(j.Node), VolumeDir: layout.VolumeDir(), ClusterDomain: b.node.Settings.Get("cluster-domain")})
	if err != nil {
		return err
	}
	j.HostPaths = hostPaths(b.plan, b.node.Removes)
	if b.others, err = boxes.Hold(b.plan, listing, j.Node, j.HostPaths); err != nil {
		return err
	}
	b.unread, j.OtherBoxes, j.Ready = listing.Unread, len(b.others) > 0, b.plan.Ready
	return b.place(layout, slices.DeleteFunc(slices.Clone(b.plan.Volumes), func(v objects.Volume) bool { return v.Node != j.Node && v.Node != "" }))
}

// place decides where the volumes of this box's node go.
func (b *k3sBox) place(layout move.Layout, volumes []objects.Volume) (err error) {
	for _, v := range volumes {
		if err := mounts.CheckPresent(v.Path); err != nil {
			return err
		}
	}
	if b.placement, err = layout.Place(volumes); err == nil {
		b.journal.Moves = b.placement.Moves
	}
	return err
}

// hostPaths returns the selected paths that pods and PersistentVolumes name.
func hostPaths(plan *objects.Plan, selected func(string) bool) (paths []string) {
	for _, p := range objects.All[corev1.Pod](plan.Objects, "", "pods") {
		for _, v := range p.Spec.Volumes {
			if v.HostPath != nil {
				paths = append(paths, filepath.Clean(v.HostPath.Path))
			}
		}
	}
	for _, v := range objects.All[corev1.PersistentVolume](plan.Objects, "", "persistentvolumes") {
		paths = append(paths, filepath.Clean(volumeapi.PathOf(v)))
	}
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), func(path string) bool { return !filepath.IsAbs(path) || !selected(path) })
}

// block adds those lines to the blockers that must stop the move.
func (b *k3sBox) block(lines []k3s.Line) {
	for _, l := range lines {
		if l.Outcome == k3s.Blocks {
			b.blockers = append(b.blockers, l.What+": "+l.Text)
		}
	}
}

// withRuntime connects to the container runtime of k3s.
func (b *k3sBox) withRuntime(use func(halt.Runtime) error) error {
	client, err := remote.Dial(b.node.Runtime().Socket)
	if err != nil {
		return err
	}
	defer client.Close()
	return use(client)
}

func (b *k3sBox) lookAtRuntime(ctx context.Context) (err error) {
	if b.journal.Line != nil && hasOwnImages(b.node) && !b.runtimeAnswers(ctx) {
		b.images = []k3s.Line{{What: "images", Outcome: k3s.Kept, Text: "k3s is waiting for its servers, so they cannot be listed yet; the move starts its containerd to take them"}}
		return nil
	}
	if b.images, b.imageSpace, err = lookAtK3sImages(ctx, b.node, b.journal.DataDir); err != nil {
		return err
	}
	b.block(b.images)
	return b.withRuntime(func(r halt.Runtime) error {
		running, err := halt.Running(ctx, r)
		if err != nil && (b.parsed.box.Node || b.node.Agent) {
			return fmt.Errorf("the container runtime of k3s does not answer, so its containers could only be killed: restart k3s, and try again (%w)", err)
		}
		for _, c := range running {
			if halt.Grace(c) > b.grace {
				b.slowest, b.grace = halt.PodOf(c), halt.Grace(c)
			}
		}
		return nil
	})
}

// checkBox runs the checks of an installation, except for what k3s gives up when it ends.
func (b *k3sBox) checkBox(ctx context.Context) error {
	box := b.parsed.box
	apiPort, err := strconv.Atoi(b.node.Settings.Get("https-listen-port"))
	if err != nil {
		apiPort = 6443
	}
	box.Ports = slices.DeleteFunc(box.Ports, func(p check.Port) bool {
		return p.At.Port() == kubelet.DefaultPort || int(p.At.Port()) == apiPort && !b.node.Agent
	})
	checks := slices.DeleteFunc(check.All(box), func(c check.Check) bool { return c.Name == "other clusters" })
	for _, p := range check.Problems(ctx, checks) {
		switch {
		case p.Name == "address ranges" && strings.Contains(p.Found, " overlaps "): // only the first, which is mostly one of k3s
		case p.Verdict == check.Fail:
			b.blockers = append(b.blockers, p.String())
		default:
			b.warnings = append(b.warnings, p.String())
		}
	}
	conflicts, _ := hostnet.FindConflicts(box.Ranges) // the check has reported the error
	if conflicts = slices.DeleteFunc(conflicts, b.node.Leftovers().Has); len(conflicts) > 0 {
		c := conflicts[0]
		b.blockers = append(b.blockers, fmt.Sprintf("%s: %s overlaps %s of the link %s, so Skiff would not start; remove that route or address first (Tailscale: --accept-routes=false)", c.Key, c.Range, c.Network, c.Link))
	}
	return b.checkSpace()
}

// headroom is the space in bytes for Skiff's programs, store and logs.
const headroom = 512 << 20

func (b *k3sBox) checkSpace() error {
	need := b.imageSpace + headroom
	for _, f := range b.settings.Files {
		if f.Kind != k3s.ImageFile || !mounts.SameDisk(f.From, existingParent(f.To)) {
			need += f.Size
		}
	}
	var fs unix.Statfs_t
	dir := existingParent(b.journal.DataDir)
	if err := unix.Statfs(dir, &fs); err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	if free := int64(fs.Bavail) * int64(fs.Bsize); free < need { //nolint:unconvert // it has 32 bits on ARM
		b.blockers = append(b.blockers, fmt.Sprintf("too little space: the move needs %s in %s, which has %s free; free some, or choose a --data-dir on another disk",
			printable.Bytes(need), dir, printable.Bytes(free)))
	}
	return nil
}

func existingParent(path string) string {
	for _, err := os.Stat(path); err != nil && path != "/"; _, err = os.Stat(path) {
		path = filepath.Dir(path)
	}
	return path
}

func (b *k3sBox) k3sService() initsystem.Service {
	return initsystem.Service{Other: b.journal.K3s.Service}
}
