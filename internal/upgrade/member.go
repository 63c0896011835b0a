package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/release"
)

// Config describes the process of a member.
type Config struct {
	Role datadir.Role
	// DataDir is its data directory, and RunDir the directory in which it publishes its runstate.State.
	DataDir, RunDir string
	// Executable is the path of the running executable, and Version its version.
	Executable, Version string
	// Args and Env are those that the process was started with.
	Args, Env []string
	// Packaged reports whether an executable belongs to a package manager.
	Packaged func(path string) bool
	// CheckConfig returns an error if the next start would fail, because the configuration has changed.
	CheckConfig func() error
	// Stop makes the server or agent stop in order. It must not block.
	Stop func()
}

// Member upgrades the executable of this process.
type Member struct {
	cfg Config
	// program is the executable that the box starts, and candidate the one that is to replace it.
	program, candidate string
	// running is the file of this process, nil if that is unknown.
	running fs.FileInfo

	// changing is held during requests that change something.
	changing   sync.Mutex
	restarting atomic.Bool
}

// New returns the Member for this process.
func New(cfg Config) *Member {
	dir, name := filepath.Split(cfg.Executable)
	if base, ok := strings.CutSuffix(name, ".new"); ok && strings.HasPrefix(base, ".") {
		name = base[1:]
	}
	// `skiff install` uses the same name, so `skiff uninstall` removes it.
	m := &Member{cfg: cfg, program: dir + name, candidate: dir + "." + name + ".new"}
	m.running, _ = os.Stat(cfg.Executable) // without it, there is an obstacle
	return m
}

// OnTrial reports whether the old version has started this process, and watches it. m may be nil.
func (m *Member) OnTrial() bool { return m != nil && m.cfg.Executable == m.candidate }

// runs reports whether path is the executable of this process.
func (m *Member) runs(path string) bool { return isFile(path, m.running) }

func isFile(path string, want fs.FileInfo) bool {
	have, err := os.Stat(path)
	return err == nil && os.SameFile(have, want)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Restarting reports whether the process stops because of an upgrade. It must call Restart then.
func (m *Member) Restarting() bool { return m.restarting.Load() }

// Serve answers one request, and closes conn. The caller must have made sure that a server of the cluster
// is at the other end. ready reports whether this process has started completely, and is healthy.
func (m *Member) Serve(ctx context.Context, conn net.Conn, ready func() bool) {
	s := newSession(ctx, conn)
	defer s.Close()
	var r Request
	if s.receive(&r) != nil {
		return
	}
	if r.Verb == Fetch {
		m.serveArchive(s, r.Archive)
		return
	}
	body := &io.LimitedReader{R: s, N: r.Size}
	err := m.handle(ctx, r, body)
	_, _ = io.Copy(io.Discard, body) // the leader only reads the answer when it has sent everything
	a := answer{State: m.state()}
	if a.State.Ready = ready(); err != nil {
		a.Error = err.Error()
	}
	_ = s.send(a) // if that fails, the leader asks again
	if r.Verb != Get && m.Restarting() {
		m.cfg.Stop()
	}
}

func (m *Member) serveArchive(s *session, a release.Archive) {
	f, err := Archives(m.cfg.DataDir).Open(a)
	if err != nil {
		_ = s.send(answer{Error: err.Error()}) // the leader notices a failure, too
		return
	}
	defer f.Close()
	if s.send(answer{}) == nil {
		_, _ = io.Copy(s.conn, f) // the leader verifies what it gets
	}
}

func (m *Member) handle(ctx context.Context, r Request, archive *io.LimitedReader) error {
	if r.Verb == Get {
		return nil
	}
	if !m.changing.TryLock() {
		return errors.New("it is still busy with an earlier request")
	}
	defer m.changing.Unlock()
	switch s := m.state(); {
	case r.Verb == Prepare && !s.Busy():
		return m.prepare(ctx, r, archive)
	case r.Verb == Start && s.Phase == Prepared && s.Target == r.Archive.Version:
		return m.start(r, s)
	case r.Verb == Accept && s.Phase == Trying && release.Compare(s.Version, r.Archive.Version) == 0:
		return m.accept()
	case r.Verb == Finish && s.Phase == Accepted:
		m.restarting.Store(true)
		return nil
	case r.Verb == Clean && !s.Busy():
		return errors.Join(m.discard(), Archives(m.cfg.DataDir).removeUpTo(r.Archive.Version))
	default:
		return fmt.Errorf("cannot %.20s %.40s in the phase %s", r.Verb, r.Archive.Version, cmp.Or(s.Phase, "none"))
	}
}

// Busy reports whether the member is between Start and the end of its upgrade, so that it will stop again.
func (s State) Busy() bool { return s.Phase == Restarting || s.Phase == Trying || s.Phase == Accepted }

// state derives the state from the files, so that it is right after an interruption at any point.
func (m *Member) state() State {
	s := State{Version: m.cfg.Version, Arch: runtime.GOARCH}
	switch r := m.readRecord(); {
	case m.Restarting():
		s.Phase = Restarting
	case m.OnTrial() && m.runs(m.program):
		s.Phase = Accepted
	case m.OnTrial():
		s.Phase = Trying
	case r.Phase == Prepared && exists(m.candidate):
		s.Phase, s.Target = Prepared, r.To
	case r.Phase == Failed, r.Phase == Trying: // on a full disk, a failure cannot be recorded
		s.Phase, s.Target, s.Attempt, s.Failure = Failed, r.To, r.Attempt, cmp.Or(r.Failure, "the log on the box says why")
	}
	if !s.Busy() {
		s.Obstacle = m.obstacle(s.Phase != Prepared)
	}
	return s
}

func (m *Member) start(r Request, s State) error {
	if err := m.checkRestart(s.Obstacle); err != nil {
		return err
	}
	if err := m.writeRecord(record{Phase: Trying, To: r.Archive.Version, Attempt: r.Attempt, Timeout: r.Timeout}); err != nil {
		return err
	}
	slog.Info("restarting to try another version", "version", r.Archive.Version)
	m.restarting.Store(true)
	return nil
}

// checkRestart returns an error if there is an obstacle, or if not even this version would start again.
func (m *Member) checkRestart(obstacle string) error {
	if obstacle != "" {
		return errors.New(obstacle)
	}
	if err := m.cfg.CheckConfig(); err != nil {
		return fmt.Errorf("it would not start again, correct its configuration: %.600s", err)
	}
	return nil
}

func (m *Member) accept() error {
	if !m.runs(m.candidate) {
		return fmt.Errorf("%s has been replaced", m.candidate)
	}
	return m.replaceProgram()
}

// replaceProgram is the one step that decides which version the box starts.
func (m *Member) replaceProgram() error {
	if err := os.Rename(m.candidate, m.program); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(m.program))
}
