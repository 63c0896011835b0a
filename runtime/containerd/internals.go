package containerd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
	"uuid"

	task "github.com/containerd/containerd/api/runtime/task/v3"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/sandbox"
	"github.com/containerd/containerd/v2/pkg/labels"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"github.com/containerd/ttrpc"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/files/atomicfile"
)

// This file contains everything that the package relies on but containerd does not guarantee: the
// location and format of its files, the interfaces of its plugins, and the texts of its messages.
// Any release may change them. internals_test.go checks each assumption, and refers to the relevant
// place in containerd's source.

// namespace is the containerd namespace of CRI's objects.
const namespace = "k8s.io"

// maxSocketDir is the longest path that containerd accepts for the directory of the shims' sockets.
// A socket's path is limited to 108 bytes by the kernel.
const maxSocketDir = 42

const (
	// CRI lists only images with the first label, and never removes images with the second one.
	labelManaged = labels.CRIContainerdPrefix + ".image"
	labelPinned  = labels.CRIContainerdPrefix + ".pinned"
)

// By default, containerd decompresses layers with unpigz or igzip if they are installed.
const (
	disablePigz  = "CONTAINERD_DISABLE_PIGZ"
	disableIgzip = "CONTAINERD_DISABLE_IGZIP"
)

// criService is the interface of containerd's CRI plugin, which normally serves it over gRPC.
type criService interface {
	runtimeapi.RuntimeServiceServer
	runtimeapi.ImageServiceServer
}

// streamServer returns the handler of the CRI plugin's streaming server, which containerd does not export
// (plugins/cri/cri.go, internal/cri/server/service.go).
func streamServer(plugin any) (http.Handler, bool) {
	v := reflect.ValueOf(plugin)
	for _, field := range []string{"Closer", "streamServer"} {
		for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
			v = v.Elem()
		}
		if v.Kind() != reflect.Struct {
			return nil, false
		}
		v = v.FieldByName(field)
	}
	if !v.CanAddr() {
		return nil, false
	}
	return reflect.TypeAssert[http.Handler](reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem())
}

// imageUpdater makes CRI reload a changed image immediately, instead of when it receives the event.
type imageUpdater interface {
	UpdateImage(ctx context.Context, ref string) error
}

// importStore is the content store to which an archive is imported. It notices whether the importer
// writes manifests itself, because the archive has none.
type importStore struct {
	content.Store
	generated bool
}

// Writer implements content.Ingester.
func (s *importStore) Writer(ctx context.Context, opts ...content.WriterOpt) (content.Writer, error) {
	var w content.WriterOpts
	for _, opt := range opts {
		if err := opt(&w); err != nil {
			return nil, err
		}
	}
	s.generated = s.generated || strings.HasPrefix(w.Ref, "manifest-")
	return s.Store.Writer(ctx, opts...)
}

// platformLabels returns the labels with which containerd's garbage collector keeps the content of
// further platforms. Pulls for this box's platform replace the labels that containerd uses for the
// manifests in an index.
func platformLabels(desc ocispec.Descriptor) []string {
	if images.IsManifestType(desc.MediaType) {
		return []string{"containerd.io/gc.ref.content.platform.sha256."}
	}
	return images.ChildGCLabels(desc)
}

// damagedContent returns the name of a download whose content does not have the expected digest, ""
// for other errors.
func damagedContent(err error) string {
	if err == nil {
		return ""
	}
	match := wrongDigest.FindStringSubmatch(err.Error())
	if match == nil {
		return ""
	}
	return match[1]
}

// digestIn returns the digest in the name of a download, which is PREFIX-DIGEST or PREFIX-NAME@DIGEST.
func digestIn(download string) digest.Digest {
	return digest.Digest(download[strings.LastIndexAny(download, "-@")+1:])
}

var wrongDigest = regexp.MustCompile(`failed commit on ref "([^"]+)": unexpected commit digest`)

// taskBundles returns the directory in which the task plugin keeps a bundle (a directory) for each
// of CRI's tasks.
func (l Layout) taskBundles() string {
	return filepath.Join(l.State, "io.containerd.runtime.v2.task", namespace)
}

// deletedBundles returns the remains of partially deleted bundles. Before containerd deletes a
// bundle, it unmounts everything in it and renames it to a name that starts with a dot. It ignores
// such names when it starts.
func (l Layout) deletedBundles() ([]string, error) {
	return filepath.Glob(filepath.Join(l.taskBundles(), ".*"))
}

func (l Layout) metadataDB() string {
	return filepath.Join(l.Root, "io.containerd.metadata.v1.bolt", "meta.db")
}

// criContainerFilter selects the containers of CRI that are not sandboxes.
const criContainerFilter = `labels."` + labels.CRIContainerdPrefix + `.kind"==container`

// durableState returns a text that changes with each transaction of the main database, unless that only changes what
// pods need: CRI's containers, sandboxes, leases and overlay snapshots. bbolt moves each bucket that it changes to
// another page, unless that is small and has no buckets in it.
func durableState(tx *bbolt.Tx) string {
	var state []byte
	// note records the buckets in b, except for the one that it returns, and those that it is told to ignore.
	note := func(b *bbolt.Bucket, inner string, ignored ...string) *bbolt.Bucket {
		if b == nil {
			return nil
		}
		_ = b.ForEachBucket(func(name []byte) error {
			if string(name) != inner && !slices.Contains(ignored, string(name)) {
				state = fmt.Appendf(state, "%s@%d ", name, b.Bucket(name).Root())
			}
			return nil
		})
		return b.Bucket([]byte(inner))
	}
	ofCRI := note(tx.Bucket([]byte("v1")), namespace)
	note(note(ofCRI, "snapshots", "containers", "sandboxes", "leases"), snapshotterOverlay)
	return string(state)
}

// bucketAt returns the bucket at a path below b, or nil.
func bucketAt(b *bbolt.Bucket, path ...string) *bbolt.Bucket {
	for ; b != nil && len(path) > 0; path = path[1:] {
		b = b.Bucket([]byte(path[0]))
	}
	return b
}

// countRecords returns the number of CRI's containers and sandboxes. Each sandbox is also a container with the same ID.
func countRecords(tx *bbolt.Tx) (n int) {
	if all := bucketAt(tx.Bucket([]byte("v1")), namespace, "containers"); all != nil {
		_ = all.ForEachBucket(func([]byte) error { n++; return nil })
	}
	return n
}

// readRecords returns the record that tx has added, whose bucket has no page yet, and all others.
func readRecords(tx *bbolt.Tx) (added record, others []record) {
	ofCRI := bucketAt(tx.Bucket([]byte("v1")), namespace)
	all := bucketAt(ofCRI, "containers")
	_ = all.ForEachBucket(func(id []byte) error {
		b := all.Bucket(id)
		r := record{size: sizeOf(b) + sizeOf(bucketAt(ofCRI, "sandboxes", string(id)))}
		if l := bucketAt(b, "labels"); l != nil {
			label := func(key string) string { return string(l.Get([]byte(key))) }
			r.namespace = label("io.kubernetes.pod.namespace")
			r.name = label("io.kubernetes.pod.uid") + "/" + label(labels.CRIContainerdPrefix+".kind") + "/" + label("io.kubernetes.container.name")
		}
		if b.Root() == 0 {
			added = r
		} else {
			others = append(others, r)
		}
		return nil
	})
	return added, others
}

// sizeOf returns the bytes in a bucket, which may be nil. bbolt's own statistics leave out what has not been committed.
func sizeOf(b *bbolt.Bucket) (size int64) {
	const header = 16
	if b == nil {
		return 0
	}
	_ = b.ForEach(func(key, value []byte) error {
		if size += int64(header + len(key) + len(value)); value == nil {
			size += sizeOf(b.Bucket(key))
		}
		return nil
	})
	return size
}

// isOfCRI reports whether a key that a snapshotter gets is in CRI's namespace.
func isOfCRI(key string) bool { return strings.HasPrefix(key, namespace+"/") }

func (l Layout) snapshotsDB(snapshotter string) string {
	return filepath.Join(l.Root, "io.containerd.snapshotter.v1."+snapshotter, "metadata.db")
}

// blobs returns the directory with the content of images, as ALGORITHM/HEX. A writer for a digest that is there needs no data.
func (l Layout) blobs() string {
	return filepath.Join(l.Root, "io.containerd.content.v1.content", "blobs")
}

// removeDamagedID lets containerd make a new ID for itself, which nothing refers to. With an invalid one, CRI has no status.
func (l Layout) removeDamagedID() error {
	path := filepath.Join(l.Root, "io.containerd.grpc.v1.introspection", "uuid")
	if text, err := os.ReadFile(path); err != nil {
		return nil
	} else if _, err := uuid.Parse(string(text)); err == nil {
		return nil
	}
	return os.Remove(path)
}

// criRoot returns the directory that CRI is given for what it takes to be persistent. It uses the one with this name next
// to its plugin's.
func (l Layout) criRoot() string { return filepath.Join(l.State, "root", "io.containerd.grpc.v1.cri") }

// criSandboxes returns the directory in which CRI keeps the files of each sandbox.
func (l Layout) criSandboxes() string { return filepath.Join(l.criRoot(), "sandboxes") }

// criContainers returns the directory in which CRI has one for each container, with a statusFile and maybe a volumesDir.
func (l Layout) criContainers() string { return filepath.Join(l.criRoot(), "containers") }

const statusFile, volumesDir = "status", "volumes"

// containersOnDisk returns where criContainers would be by default, and was in earlier versions.
func (l Layout) containersOnDisk() string {
	return filepath.Join(l.Root, "io.containerd.grpc.v1.cri", "containers")
}

// runningStatus returns the statusFile of a container that was started. If CRI finds no task, it reports exit code 255.
func runningStatus(since time.Time) []byte {
	return fmt.Appendf(nil, `{"Version":"v1","CreatedAt":%d,"StartedAt":%[1]d}`, since.UnixNano())
}

// execPipes returns the directory in which CRI keeps the FIFOs of a container's processes.
func (l Layout) execPipes(containerID string) string {
	return filepath.Join(l.State, "io.containerd.grpc.v1.cri", "containers", containerID, "io")
}

// netNSDir returns the directory in which CRI has mounted the network namespaces of earlier versions.
func (l Layout) netNSDir() string {
	return filepath.Join(l.State, "io.containerd.grpc.v1.cri", "netns")
}

// sandboxNetNS returns the files on which the network namespaces of sandboxes are mounted, or links to them.
func (l Layout) sandboxNetNS() ([]string, error) {
	dir := l.netNSDir()
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	paths := make([]string, len(entries))
	for i, e := range entries {
		paths[i] = filepath.Join(dir, e.Name())
	}
	return paths, nil
}

// netNSPath returns the file of a sandbox's network namespace, "" if it has none. CRI stores the path in an
// extension of the sandbox.
func netNSPath(s sandbox.Sandbox) string {
	var stored struct{ Metadata struct{ NetNSPath string } }
	if extension := s.Extensions["metadata"]; extension != nil {
		_ = json.Unmarshal(extension.GetValue(), &stored) // then it has none
	}
	return stored.Metadata.NetNSPath
}

// runcState returns the directory in which runc keeps the state of CRI's containers. The shim
// appends the namespace to the configured root.
func (l Layout) runcState() string { return filepath.Join(l.runcRoot(), namespace) }

// InUse reports whether a shim or container of the layout was started from executables in dir, and
// therefore still needs them. It is the callback of payload.Prune.
func (l Layout) InUse(dir string) bool {
	bundles, err := os.ReadDir(l.taskBundles())
	if err != nil {
		return !os.IsNotExist(err) // if in doubt, keep them
	}
	return slices.ContainsFunc(bundles, func(b os.DirEntry) bool {
		return startedFrom(filepath.Join(l.taskBundles(), b.Name()), dir)
	})
}

// startedFrom reports whether a bundle's shim or runc is in dir.
func startedFrom(bundle, dir string) bool {
	for _, file := range []string{"shim-binary-path", "options.json"} {
		data, err := os.ReadFile(filepath.Join(bundle, file))
		if err == nil && bytes.Contains(data, []byte(dir+"/")) {
			return true
		}
	}
	return false
}

// shimTimeout limits a call to a shim, so that a shim that hangs does not block the node's start.
const shimTimeout = 2 * time.Second

// taskState gets the state of a bundle's task from its shim. It returns nil if the shim does not
// exist.
func taskState(ctx context.Context, bundle, id string) (*task.StateResponse, error) {
	data, err := os.ReadFile(filepath.Join(bundle, "bootstrap.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // the box was rebooted, or the task never started
	}
	if err != nil {
		return nil, err
	}
	var params struct{ Address, Protocol string }
	if err := json.Unmarshal(data, &params); err != nil {
		return nil, fmt.Errorf("read bootstrap.json: %w", err)
	}
	path, ok := strings.CutPrefix(params.Address, "unix://")
	if !ok || params.Protocol != "ttrpc" {
		return nil, fmt.Errorf("shim at %s uses protocol %q, expected ttrpc", params.Address, params.Protocol)
	}
	ctx, cancel := context.WithTimeout(namespaces.WithNamespace(ctx, namespace), shimTimeout)
	defer cancel()
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", path)
	if err != nil {
		return nil, nil // the shim has exited, and the exit code is lost
	}
	client := ttrpc.NewClient(conn)
	defer client.Close()
	return task.NewTTRPCTaskClient(client).State(ctx, &task.StateRequest{ID: id})
}

// checkpoint is the file in which CRI saves a container's status. Unknown fields are preserved.
type checkpoint struct {
	path   string
	fields map[string]json.RawMessage
}

// readCheckpoint reads the checkpoint of a container. It returns an empty one if there is none.
func (l Layout) readCheckpoint(containerID string) (*checkpoint, error) {
	c := &checkpoint{path: filepath.Join(l.criContainers(), containerID, statusFile)}
	data, err := os.ReadFile(c.path)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(data, &c.fields); err != nil {
		return nil, fmt.Errorf("read %s: %w", c.path, err)
	}
	return c, nil
}

func (c *checkpoint) number(key string) (n int64) {
	_ = json.Unmarshal(c.fields[key], &n)
	return n
}

func (c *checkpoint) running() bool {
	return string(c.fields["Version"]) == `"v1"` && c.number("StartedAt") != 0 && c.number("FinishedAt") == 0
}

// markExited records when the container exited, and its exit code. CRI then uses these values.
func (c *checkpoint) markExited(at time.Time, code uint32) error {
	c.fields["FinishedAt"], _ = json.Marshal(at.UnixNano())
	c.fields["ExitCode"], _ = json.Marshal(int32(code))
	data, err := json.Marshal(c.fields)
	if err != nil {
		return err
	}
	return atomicfile.Write(c.path, data, 0o600)
}

// isShim reports whether a command line is that of a shim of the daemon at address. Each instance
// has a different address.
func isShim(cmdline []byte, address string) bool {
	args := strings.Split(string(cmdline), "\x00")
	if !strings.HasPrefix(filepath.Base(args[0]), "containerd-shim-") {
		return false
	}
	for i, a := range args[1:] {
		if (a == "-address" || a == "--address") && i+2 < len(args) && args[i+2] == address {
			return true
		}
	}
	return false
}

// bundleDeleted reports whether a shim's bundle, which is its working directory, was deleted.
func bundleDeleted(shim int) (bool, error) {
	cwd, err := os.Readlink(filepath.Join("/proc", strconv.Itoa(shim), "cwd"))
	return strings.HasSuffix(cwd, " (deleted)"), err
}

// harmlessMessages lists the beginnings of log messages that do not indicate a problem. If in is
// not nil, it must also return true for the message.
var harmlessMessages = []struct {
	beginnings []string
	in         func(msg string, err error) bool
}{
	{[]string{"failed check for fsverity support", "failed to initialize WASM support"}, nil}, // not used by Skiff
	// At the first start, the network configuration is written later.
	{[]string{"failed to load cni during init"}, func(_ string, err error) bool {
		return err != nil && strings.Contains(err.Error(), noCNIConfig)
	}},
	// The hidden file has not been renamed yet.
	{[]string{"failed to reload cni configuration"}, func(msg string, _ error) bool { return strings.Contains(msg, "/net.d/.") }},
	// A client of exec or attach has disconnected.
	{[]string{"Failed to pipe ", "Failed to close stdin for container"}, nil},
	// A command has exited without reading all of its input.
	{[]string{"Failed to redirect stdin for container exec"}, func(_ string, err error) bool { return errors.Is(err, syscall.EPIPE) }},
	// A client has disconnected during a call. errgrpc.ToNative keeps only the text; "unknown status" follows.
	{[]string{"get state for "}, func(_ string, err error) bool { return err != nil && err.Error() == context.Canceled.Error() }},
	{[]string{"unknown status"}, nil},
	// A shim exited during a call.
	{[]string{
		"copy shim log", "ttrpc: received message on inactive stream", "failed sending message on channel",
		"warnings while cleaning up dead shim", "Shim ttrpc connection closed when stopping container",
	}, nil},
	// A start has failed, which the caller reports, or was interrupted and is retried. The cleanup
	// then finds nothing to remove.
	{[]string{"failed to delete task", "failed to recover sandbox state", "failed to query shim pids, keeping shim registered"},
		func(_ string, err error) bool {
			return errdefs.IsNotFound(err) || errdefs.IsNotFound(errgrpc.ToNative(err))
		}},
	{[]string{"failed to finish collection context"}, func(_ string, err error) bool { return errors.Is(err, fs.ErrClosed) }},
}

// noCNIConfig is part of the error for a directory without a network configuration.
const noCNIConfig = "no network config found"

// isHarmless reports whether a log message does not indicate a problem.
func isHarmless(msg string, err error) bool {
	for _, m := range harmlessMessages {
		begins := func(beginning string) bool { return strings.HasPrefix(msg, beginning) }
		if slices.ContainsFunc(m.beginnings, begins) {
			return m.in == nil || m.in(msg, err)
		}
	}
	// When the process exits, containerd closes its databases without waiting for its garbage
	// collector.
	return errors.Is(err, bbolterrors.ErrDatabaseNotOpen)
}
