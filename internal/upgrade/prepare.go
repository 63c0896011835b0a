package upgrade

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
	"skiff/internal/release"
	"skiff/internal/version"
)

// prepare makes the executable in an archive the candidate. It returns an error if a retry may help. If the
// archive or the executable is at fault, the upgrade has Failed instead.
func (m *Member) prepare(ctx context.Context, r Request, archive *io.LimitedReader) error {
	want := release.Archive{Version: r.Archive.Version, Arch: runtime.GOARCH}
	if err := release.CheckStep(m.cfg.Version, want.Version); err != nil {
		return err
	}
	if release.Compare(m.cfg.Version, want.Version) == 0 {
		return fmt.Errorf("it already runs %s", m.cfg.Version)
	}
	// A record without a phase lets a later start remove a candidate that is incomplete.
	next := record{To: want.Version, Attempt: r.Attempt}
	if err := errors.Join(m.discard(), removeFile(m.candidate)); err != nil {
		return err
	}
	if err := m.checkRestart(m.obstacle(true)); err != nil {
		return err
	}
	if err := m.writeRecord(next); err != nil {
		return err
	}
	fault, err := m.unpack(want, archive)
	if err == nil && fault == nil {
		fault, err = m.checkCandidate(ctx, want.Version), ctx.Err()
	}
	switch {
	case err != nil:
		return errors.Join(err, m.discard())
	case fault != nil:
		m.fail(next, fault)
		return nil
	}
	next.Phase = Prepared
	return m.writeRecord(next)
}

// unpack writes the candidate, which only becomes executable when it is verified. fault is what is wrong
// with the archive, and err an error of the disk or the connection.
func (m *Member) unpack(want release.Archive, archive *io.LimitedReader) (fault, err error) {
	f, err := os.OpenFile(m.candidate, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	dir := filepath.Dir(m.candidate)
	w := &sparingWriter{w: f, dir: dir}
	if fault = want.Read(archive, w); w.err != nil {
		return nil, w.err
	}
	if _, _ = io.Copy(io.Discard, archive); archive.N > 0 {
		return nil, errors.New("the transfer of the archive was interrupted")
	}
	if fault != nil {
		return fault, nil
	}
	if owner, ok := m.running.Sys().(*syscall.Stat_t); ok {
		_ = f.Chown(int(owner.Uid), int(owner.Gid)) // not every file system has owners
	}
	copyLabel(m.program, f)
	return nil, errors.Join(f.Chmod(m.running.Mode().Perm()), f.Sync(), f.Close(), atomicfile.SyncDir(dir))
}

// copyLabel gives the candidate the SELinux label of the program, which decides in which domain the service runs.
func copyLabel(program string, candidate *os.File) {
	const attribute = "security.selinux"
	label := make([]byte, 1024)
	if n, err := unix.Getxattr(program, attribute, label); err == nil {
		_ = unix.Fsetxattr(int(candidate.Fd()), attribute, label[:n], 0) // then it has the label of its directory
	}
}

// versionTimeout limits `skiff version`, which only has to load the executable.
const versionTimeout = time.Minute

// checkCandidate finds executables that do not run on this box at all, while the old one still serves.
func (m *Member) checkCandidate(ctx context.Context, want string) error {
	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	var out []byte
	err := retryBusy(func() (err error) {
		cmd := exec.CommandContext(ctx, m.candidate, "version", "--output", "json")
		cmd.Env, cmd.WaitDelay = m.candidateEnv(), time.Second
		out, err = cmd.Output()
		return err
	})
	var is struct {
		Skiff      string
		Kubernetes struct{ GitVersion string }
	}
	if err == nil {
		err = json.Unmarshal(out, &is)
	}
	if err != nil {
		return fmt.Errorf("the new executable does not run on this box: `skiff version`: %w", err)
	}
	if release.Compare(is.Skiff, want) != 0 {
		return fmt.Errorf("the executable that was signed as %s reports the version %q", want, is.Skiff)
	}
	if err := release.CheckStep(version.Kubernetes, is.Kubernetes.GitVersion); err != nil {
		return fmt.Errorf("its Kubernetes %w", err)
	}
	return nil
}

// retryBusy runs a file that has just been written. A process that another goroutine has forked in the
// meantime keeps it open for writing until its own exec (go.dev/issue/22315).
func retryBusy(run func() error) error {
	for pause := time.Millisecond; ; pause *= 2 {
		if err := run(); !errors.Is(err, syscall.ETXTBSY) || pause > 5*time.Second {
			return err
		}
		time.Sleep(pause)
	}
}
