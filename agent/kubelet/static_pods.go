package kubelet

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/json"
	"sigs.k8s.io/yaml"

	"skiff/agent/kubelet/pod"
	"skiff/internal/chans"
	"skiff/internal/files/dirwatch"
	"skiff/internal/protocol/compose"
)

// defaultFileCheckFrequency is the same as upstream's default.
const defaultFileCheckFrequency = 20 * time.Second

// staticPods runs the pods whose manifests are in a directory on the node.
type staticPods struct {
	dir      string
	nodeName string
	// setDefaults may be nil.
	setDefaults func(*corev1.Pod)
	pods        *pod.Manager
	log         *slog.Logger
	watch       *dirwatch.Watch
	// linked is true if there are symbolic links. Their targets are read again every checkLinks.
	linked     bool
	checkLinks time.Duration
	// known maps files to their pods.
	known map[string]*corev1.Pod
	// failed maps files to errors that were already logged.
	failed map[string]string
	// unknown maps files to their unknown fields, which were already logged.
	unknown map[string]string
}

// newStaticPods starts watching the directory, and runs the pods in it.
func newStaticPods(cfg Config, deps Deps, pods *pod.Manager) (*staticPods, error) {
	watch, err := watchStaticPods(cfg.staticPodDir())
	if err != nil {
		return nil, err
	}
	s := &staticPods{
		dir: cfg.staticPodDir(), nodeName: cfg.NodeName, setDefaults: deps.DefaultPod, pods: pods, log: deps.Logger, watch: watch,
		known: map[string]*corev1.Pod{}, failed: map[string]string{}, unknown: map[string]string{}, checkLinks: cmp.Or(cfg.FileCheckFrequency, defaultFileCheckFrequency),
	}
	s.sync()
	return s, nil
}

func (s *staticPods) close() { s.watch.Close() }

const (
	// settleFiles is the delay between a change and reading the files, because editors replace a
	// file in several steps.
	settleFiles = 100 * time.Millisecond
	// watchRetry is the delay between attempts to watch the directory, for example if it is
	// missing.
	watchRetry = time.Second
)

// run follows changes in the directory until ctx is canceled.
func (s *staticPods) run(ctx context.Context) error {
	for {
		err := s.follow(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		s.log.Warn("cannot watch the static pod directory, changes are ignored until it is available again", "dir", s.dir, "err", err)
		for err != nil {
			if !chans.Sleep(ctx, watchRetry) {
				return ctx.Err()
			}
			var watch *dirwatch.Watch
			if watch, err = watchStaticPods(s.dir); err == nil {
				s.watch = watch
			}
		}
		s.log.Info("watching the static pod directory again", "dir", s.dir)
		s.sync()
	}
}

func watchStaticPods(dir string) (*dirwatch.Watch, error) {
	return dirwatch.New(dir, dirwatch.Written|dirwatch.Removed|dirwatch.Created)
}

// follow reads the directory after every change. It returns an error if the directory cannot be
// watched any more.
func (s *staticPods) follow(ctx context.Context) error {
	watch := s.watch
	stop := context.AfterFunc(ctx, func() { watch.Close() })
	defer stop()
	changes := make(chan error, 1)
	go func() {
		for {
			_, err := watch.Next()
			select {
			case changes <- err:
			case <-ctx.Done():
				return
			}
			if err != nil {
				return
			}
		}
	}()
	for {
		var poll <-chan time.Time
		if s.linked { // there are no events for changes of a link's target
			poll = time.After(s.checkLinks)
		}
		select {
		case err := <-changes:
			if err != nil {
				return errors.Join(err, watch.Close())
			}
			if !chans.Sleep(ctx, settleFiles) {
				return ctx.Err()
			}
		case <-poll:
		case <-ctx.Done():
			return ctx.Err()
		}
		s.sync()
	}
}

// sync updates the pods to match the files in the directory.
func (s *staticPods) sync() {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		s.log.Error("cannot read the static pod directory", "err", err)
		return
	}
	var names []string
	s.linked = false
	for _, e := range entries {
		name := e.Name()
		if e.IsDir() || strings.HasPrefix(name, ".") {
			continue
		}
		switch filepath.Ext(name) {
		case ".yaml", ".yml", ".json", "":
			names = append(names, name)
			s.linked = s.linked || e.Type()&fs.ModeSymlink != 0
		}
	}
	// Remove old pods first, so that a renamed file does not conflict with its previous name.
	for name, p := range s.known {
		if !slices.Contains(names, name) {
			s.pods.Remove(p)
			delete(s.known, name)
		}
	}
	for _, name := range names {
		s.syncFile(name)
	}
}

// checkName returns an error if another file contains a pod with the same name.
func (s *staticPods) checkName(name string, p *corev1.Pod) error {
	for other, q := range s.known {
		if other != name && q.Name == p.Name && q.Namespace == p.Namespace {
			return fmt.Errorf("%s already has a pod with this name", other)
		}
	}
	return nil
}

func (s *staticPods) syncFile(name string) {
	p, err := s.read(name)
	if err == nil {
		err = s.checkName(name, p)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err != nil {
		switch {
		case s.failed[name] == err.Error(): // already logged
		case errors.Is(err, errBeingWritten):
			s.log.Info("static pod manifest is open for writing, waiting until it is closed", "file", name)
		default:
			s.log.Error("cannot use static pod manifest", "file", name, "err", err)
		}
		s.failed[name] = err.Error()
		return
	}
	delete(s.failed, name)
	old := s.known[name]
	if old != nil && old.UID == p.UID {
		return
	}
	if old != nil {
		s.pods.Remove(old)
	}
	s.known[name] = p
	s.pods.Update(p)
}

// errBeingWritten is returned for a file that is still open for writing. An event follows when it
// is closed.
var errBeingWritten = errors.New("the file is being written")

func readComplete(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(f)
	if err == nil && dirwatch.BeingWritten(f) {
		err = errBeingWritten
	}
	return data, err
}

// decode decodes a manifest. It ignores unknown fields, which may be from a newer version of Kubernetes,
// and logs them if the file has changed.
func (s *staticPods) decode(name string, data []byte) (*corev1.Pod, error) {
	text, err := yaml.YAMLToJSON(data)
	if err != nil {
		return nil, err
	}
	p := &corev1.Pod{}
	unknown, err := json.UnmarshalStrict(text, p)
	if err != nil {
		return nil, err
	}
	problem := errors.Join(unknown...)
	if problem == nil {
		delete(s.unknown, name)
	} else if s.unknown[name] != problem.Error() {
		s.unknown[name] = problem.Error()
		s.log.Warn("ignoring fields of a static pod manifest", "file", name, "err", problem)
	}
	return p, nil
}

// read returns the pod of a manifest. The pod is bound to this node, its name ends with the node's
// name, and its UID changes with the content of the file.
func (s *staticPods) read(name string) (*corev1.Pod, error) {
	path := filepath.Join(s.dir, name)
	data, err := readComplete(path)
	if err != nil {
		return nil, err
	}
	p, err := s.decode(name, data)
	if err != nil {
		return nil, err
	}
	if compose.Looks(data) {
		return nil, errors.New("it " + compose.Misplaced)
	}
	if p.Kind != "Pod" || p.APIVersion != "v1" {
		return nil, fmt.Errorf("expected a v1 Pod, got a %s %s", p.APIVersion, p.Kind)
	}
	if p.Name == "" || len(p.Spec.Containers) == 0 {
		return nil, errors.New("the pod must have a name and at least one container")
	}
	sum := sha256.New()
	fmt.Fprintf(sum, "host:%s\nfile:%s\n%s", s.nodeName, path, data)
	p.UID = types.UID(hex.EncodeToString(sum.Sum(nil)[:16]))
	p.ResourceVersion = "" // the file may be the output of kubectl get
	p.Name += "-" + strings.ToLower(s.nodeName)
	p.Namespace = cmp.Or(p.Namespace, metav1.NamespaceDefault)
	p.Spec.NodeName = s.nodeName
	metav1.SetMetaDataAnnotation(&p.ObjectMeta, pod.AnnotationSource, "file")
	p.Annotations[pod.AnnotationHash] = string(p.UID)
	p.Annotations[pod.AnnotationSeen] = time.Now().Format(time.RFC3339Nano)
	p.Spec.Tolerations = append(p.Spec.Tolerations, corev1.Toleration{Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute})
	p.Status = corev1.PodStatus{Phase: corev1.PodPending}
	if s.setDefaults != nil {
		s.setDefaults(p)
	}
	return p, nil
}
