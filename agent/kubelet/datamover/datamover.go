// Package datamover serves the requests of package volumedata on a node. It runs the program skiff-backup for the jobs of
// servers, and quiesces pods for it.
package datamover

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/agent/kubelet/fence"
	"skiff/agent/kubelet/localvolume"
	"skiff/internal/files/datadir"
	"skiff/internal/files/objectstore"
	"skiff/internal/host/freezer"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
)

// Config configures a Server.
type Config struct {
	Volumes *localvolume.Manager
	Fence   *fence.Manager
	Pods    Pods
	// Images is nil with another runtime than the embedded one.
	Images  Images
	DataDir string
	// Program returns the path of skiff-backup.
	Program func() (string, error)
	Log     *slog.Logger
}

// Pods are those of the node.
type Pods interface {
	// Users returns the pods that have the local volume with this path and name.
	Users(path, name string) []types.UID
	// Running returns a pod, and the IDs of its running containers by their names. It returns nil if there are none.
	Running(types.UID) (*corev1.Pod, map[string]string)
	Cgroup(types.UID) (freezer.Cgroup, error)
	// Exec runs a command in a container, and returns an error unless it succeeds.
	Exec(ctx context.Context, container string, command []string, timeout time.Duration) error
	// RetryVolumes wakes the pods that wait for a volume.
	RetryVolumes()
}

// Images are those that an administrator has put on the node.
type Images interface {
	// Imported returns their names, each with the ID of its image.
	Imported(context.Context) (map[string]string, error)
	Export(ctx context.Context, w io.Writer, names []string) error
	Import(ctx context.Context, r io.Reader) error
}

// Server serves volumedata.Path.
type Server struct {
	Config

	mu sync.Mutex
	// jobs are those that work on a copy, by its directory.
	jobs map[string]*running
	// pauses are going on, and resumed has when those of the last minutes have ended, for each pod.
	pauses  []*pause
	resumed map[types.UID]time.Time
}

// New returns a Server.
func New(cfg Config) *Server {
	return &Server{Config: cfg, jobs: map[string]*running{}, resumed: map[types.UID]time.Time{}}
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch strings.TrimPrefix(r.URL.Path, volumedata.Path) {
	case "report":
		localvolume.Serve(w, r, s.report)
	case "job":
		s.serveJob(w, r)
	case "files":
		s.serveFiles(w, r)
	case "activate":
		localvolume.Serve(w, r, s.activate)
	case "retire":
		localvolume.Serve(w, r, localvolume.WithoutResponse(s.retire))
	case "postpone":
		localvolume.Serve(w, r, localvolume.WithoutResponse(s.Volumes.Postpone))
	case "discard":
		localvolume.Serve(w, r, localvolume.WithoutResponse(s.discard))
	case "fence":
		localvolume.Serve(w, r, localvolume.WithoutResponse(s.fence))
	default:
		http.NotFound(w, r)
	}
}

func (s *Server) backupDir(p volumedata.Place) string {
	if p.Area != volumedata.Backups {
		return ""
	}
	return cmp.Or(p.Parent, filepath.Join(s.DataDir, datadir.BackupsDir))
}

func (s *Server) report(ctx context.Context, about volumedata.Place) (volumedata.Report, error) {
	r := s.Volumes.Report(s.backupDir(about))
	r.LacksFolder = about.Folder != "" && s.Volumes.LacksFolder(about.Folder)
	if s.Images == nil || about.Area != volumedata.Images {
		return r, nil
	}
	imported, err := s.Images.Imported(ctx)
	if len(imported) > 0 {
		r.Images = fmt.Sprintf("%.8x", sha256.Sum256(fmt.Append(nil, imported)))
	}
	return r, err
}

func (s *Server) serveFiles(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	p := volumedata.Place{Area: volumedata.Area(q.Get("area")), Parent: q.Get("parent"), Name: q.Get("volume")}
	dir := s.backupDir(p)
	if dir == "" {
		c, err := s.Volumes.Copy(p, r.Method == http.MethodPut)
		if err != nil {
			localvolume.Respond(w, nil, err)
			return
		}
		dir = c.Repository()
	}
	objectstore.Handler(objectstore.Directory{Path: dir, Spare: true}).ServeHTTP(w, r)
}

// checkUnused also knows of pods that have not been set up again since the start of this process.
func (s *Server) checkUnused(path string) error {
	if path, name, err := s.Volumes.Current(path); err == nil && len(s.Pods.Users(path, name)) > 0 {
		return volumeapi.Errorf(volumeapi.StatusBusy, "a pod on the node still uses the volume")
	}
	return nil
}

func (s *Server) activate(ctx context.Context, a volumedata.Activation) (string, error) {
	c, err := s.Volumes.Copy(a.Place, false)
	if err := cmp.Or(err, s.checkUnused("/"+a.Name)); err != nil {
		return "", err
	}
	ctx, done := s.takeOver(ctx, c)
	defer done()
	return s.Volumes.Activate(ctx, a)
}

func (s *Server) retire(ctx context.Context, v volumedata.Held) error {
	if err := s.checkUnused(v.Path); err != nil {
		return err
	}
	return s.Volumes.Retire(ctx, v)
}

// discard also is the last step of a transfer.
func (s *Server) discard(ctx context.Context, d volumedata.Discard) error {
	s.Pods.RetryVolumes()
	c, err := s.Volumes.Copy(d.Place, false)
	if err != nil {
		return err
	}
	ctx, done := s.takeOver(ctx, c)
	defer done()
	return s.Volumes.Discard(ctx, d)
}

func (s *Server) fence(_ context.Context, f volumedata.Fence) (err error) {
	if f.Path, _, err = s.Volumes.Current(f.Path); err != nil {
		return err
	}
	return s.Fence.Arm(f, func() []types.UID { return s.Pods.Users(f.Path, f.Volume) })
}

type running struct {
	cancel func()
	done   chan struct{}
}

// takeOver ends what works on a copy. That was ordered by a former leader, which may be gone without a word.
func (s *Server) takeOver(ctx context.Context, c localvolume.Copy) (_ context.Context, done func()) {
	ctx, cancel := context.WithCancel(ctx)
	own := &running{cancel, make(chan struct{})}
	s.mu.Lock()
	former := s.jobs[c.Dir()]
	s.jobs[c.Dir()] = own
	s.mu.Unlock()
	if former != nil {
		former.cancel()
		<-former.done
	}
	return ctx, func() {
		cancel()
		close(own.done)
		s.mu.Lock()
		defer s.mu.Unlock()
		maps.DeleteFunc(s.jobs, func(_ string, r *running) bool { return r == own })
	}
}
