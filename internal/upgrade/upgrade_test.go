package upgrade

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	utilversion "k8s.io/apimachinery/pkg/util/version"

	"skiff/internal/files/datadir"
	"skiff/internal/release"
	"skiff/internal/release/releasetest"
	"skiff/internal/version"
)

// resumeVariable makes the test executable resume the upgrade of the box in a directory, which may replace it.
const resumeVariable = "TEST_RESUME"

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	if dir := os.Getenv(resumeVariable); dir != "" {
		b := &box{dir: dir}
		if os.Getpid() == 1 {
			fmt.Println(b.boot("skiff", from).state().Obstacle)
			return
		}
		stopped, err := b.boot("skiff", from).Resume(context.Background(), func(string) {})
		fmt.Println("the old version runs", stopped, err)
		return
	}
	version.ReleaseKey = releasetest.PublicKey()
	os.Exit(m.Run())
}

const from, to = "v0.3.0", "v0.4.0"

// box has an executable and a data directory. Its executables are scripts.
type box struct {
	t     *testing.T
	dir   string
	m     *Member
	stops int
}

func newBox(t *testing.T) *box {
	b := &box{t: t, dir: t.TempDir()}
	b.write("skiff", "old")
	b.boot("skiff", from)
	return b
}

func (b *box) path(name string) string { return filepath.Join(b.dir, name) }

func (b *box) write(name, content string) {
	b.t.Helper()
	if err := os.WriteFile(b.path(name), []byte(content), 0o755); err != nil {
		b.t.Fatal(err)
	}
}

// boot forgets everything that is not on the disk.
func (b *box) boot(executable, version string) *Member {
	b.m = New(Config{
		Role: datadir.Server, DataDir: b.dir, RunDir: b.dir, Executable: b.path(executable), Version: version,
		Args: []string{"skiff", "server"}, Env: []string{"PATH=" + os.Getenv("PATH"), "NOTIFY_SOCKET=/run/notify", "DIR=" + b.dir},
		Packaged: func(string) bool { return false }, CheckConfig: func() error { return nil }, Stop: func() { b.stops++ },
	})
	return b.m
}

// call sends a request. The leader announces size bytes of the archive.
func (b *box) call(verb Verb, archive []byte, size int) (State, error) {
	here, there := net.Pipe()
	served := make(chan struct{})
	go func() { b.m.Serve(b.t.Context(), there, func() bool { return true }); close(served) }()
	defer func() { <-served }()
	r := Request{Verb: verb, Archive: release.Archive{Version: to}, Attempt: "first", Timeout: time.Hour, Size: int64(size)}
	if archive == nil {
		return Call(b.t.Context(), here, r, nil)
	}
	return Call(b.t.Context(), here, r, bytes.NewReader(archive))
}

func (b *box) must(verb Verb, archive []byte, want Phase) State {
	b.t.Helper()
	s, err := b.call(verb, archive, len(archive))
	if err != nil || s.Phase != want {
		b.t.Fatalf("%s: %+v, %v; want the phase %q", verb, s, err, want)
	}
	return s
}

// build returns an archive whose executable runs a script as a server.
func build(t *testing.T, script string) []byte {
	return releasetest.Archive(t, release.Archive{Version: to, Arch: runtime.GOARCH}, releasetest.Script(to, script))
}

// started returns a box that has stopped to try a script.
func started(t *testing.T, script string) *box {
	b := newBox(t)
	b.must(Prepare, build(t, script), Prepared)
	b.boot("skiff", from)
	if b.must(Start, nil, Restarting); b.stops != 1 {
		t.Fatalf("stopped %d times", b.stops)
	}
	b.boot("skiff", from)
	return b
}

func (b *box) resume(ctx context.Context) bool {
	b.t.Helper()
	stopped, err := b.m.Resume(ctx, func(string) {})
	if err != nil {
		b.t.Fatal(err)
	}
	return stopped
}

// hasFailed checks that the box has its old executable, and nothing of the new one.
func (b *box) hasFailed(why string) {
	b.t.Helper()
	if s := b.must(Get, nil, Failed); !strings.Contains(s.Failure, why) || s.Attempt != "first" {
		b.t.Errorf("%+v, want the failure %q", s, why)
	}
	if program, _ := os.ReadFile(b.path("skiff")); string(program) != "old" || exists(b.m.candidate) {
		b.t.Errorf("the program is %.20q, the candidate exists: %t", program, exists(b.m.candidate))
	}
}

func TestAccept(t *testing.T) {
	b := started(t, "")
	b.boot(".skiff.new", to)
	for _, early := range []Verb{Finish, Start, Clean, Prepare} {
		if s, err := b.call(early, nil, 0); err == nil || s.Phase != Trying {
			t.Errorf("%s during the trial: %+v, %v", early, s, err)
		}
	}
	b.must(Accept, nil, Accepted)
	b.must(Finish, nil, Restarting)
	b.boot("skiff", to)
	b.resume(t.Context())
	b.must(Get, nil, "")
	if left, _ := os.ReadDir(b.dir); len(left) != 1 {
		t.Errorf("left: %v", left)
	}
}

func TestBadArchives(t *testing.T) {
	own := release.Archive{Version: to, Arch: runtime.GOARCH}
	good := build(t, "")
	for why, archive := range map[string][]byte{
		"incomplete":               good[:len(good)/2],
		"has v0.3.1":               releasetest.Archive(t, release.Archive{Version: "v0.3.1", Arch: runtime.GOARCH}, nil),
		"for riscv64":              releasetest.Archive(t, release.Archive{Version: to, Arch: "riscv64"}, nil),
		"does not run on this box": releasetest.Archive(t, own, []byte("\x7fELF")),
		`the version "v0.2.0"`:     releasetest.Archive(t, own, releasetest.Script("v0.2.0", "")),
		"its Kubernetes v1.99.":    releasetest.Archive(t, own, bytes.Replace(releasetest.Script(to, ""), []byte("v1."+version.Minor), []byte("v1.99"), 1)),
	} {
		b := newBox(t)
		b.must(Prepare, archive, Failed)
		b.hasFailed(why)
		b.must(Prepare, good, Prepared)
		b.must(Clean, nil, "")
	}
}

func TestRefusals(t *testing.T) {
	refuses := func(b *box, why string) {
		t.Helper()
		archive := build(t, "")
		if s, err := b.call(Prepare, archive, len(archive)); err == nil || !strings.Contains(err.Error(), why) || s.Phase != "" || exists(b.m.candidate) {
			t.Errorf("%+v, %v; want %q", s, err, why)
		}
	}
	for running, why := range map[string]string{"v0.4.1": "is older than", "v0.2.9": "too far ahead", to: "already"} {
		b := newBox(t)
		b.boot("skiff", running)
		refuses(b, why)
	}
	b := newBox(t)
	b.m.cfg.Packaged = func(string) bool { return true }
	refuses(b, "package manager")
	b.boot("skiff", from).cfg.CheckConfig = func() error { return io.EOF }
	refuses(b, "would not start again")

	b = newBox(t)
	b.write("other", "installed")
	if err := os.Rename(b.path("other"), b.path("skiff")); err != nil {
		t.Fatal(err)
	}
	refuses(b, "has been replaced")

	b = newBox(t)
	if unix.Mount("tmpfs", b.dir, "tmpfs", 0, "size=60m") != nil {
		t.Skip("the rest needs to mount")
	}
	defer unix.Unmount(b.dir, unix.MNT_DETACH)
	b.write("skiff", "old")
	b.boot("skiff", from)
	refuses(b, "too full")
	remount := func(flags uintptr) {
		if err := unix.Mount("", b.dir, "", unix.MS_REMOUNT|flags, "size=65m"); err != nil {
			t.Fatal(err)
		}
	}
	remount(0)
	large := build(t, "#"+strings.Repeat("x", 2<<20))
	if s, err := b.call(Prepare, large, len(large)); err == nil || !strings.Contains(err.Error(), "too full") || s.Phase != "" || exists(b.m.candidate) {
		t.Errorf("the disk fills up: %+v, %v", s, err)
	}
	remount(unix.MS_RDONLY)
	refuses(b, "read-only")
}

func TestInterruptedTransfer(t *testing.T) {
	b, archive := newBox(t), build(t, "")
	if _, err := b.call(Prepare, archive[:len(archive)/2], len(archive)); err == nil {
		t.Error("no error")
	}
	if b.must(Get, nil, ""); exists(b.m.candidate) {
		t.Error("the candidate is left")
	}
}

func TestReturn(t *testing.T) {
	for script, why := range map[string]string{
		"exit 0":                    "exit status 0",
		"kill -SEGV $$":             "segmentation fault",
		`exit ${NOTIFY_SOCKET:+1}4`: "exit status 4",
	} {
		b := started(t, script)
		if b.resume(t.Context()) {
			t.Errorf("%s: stopped", script)
		}
		b.hasFailed(why)
	}
	b := started(t, "exec sleep 1000")
	r := b.m.readRecord()
	r.Timeout = time.Millisecond
	if err := b.m.writeRecord(r); err != nil {
		t.Fatal(err)
	}
	b.resume(t.Context())
	b.hasFailed("did not become Ready")
}

// TestInterruptedTrials checks that a trial is repeated after a stop or a power cut, but not forever.
func TestInterruptedTrials(t *testing.T) {
	b := started(t, "exec sleep 1000")
	for range maxStarts {
		ctx, cancel := context.WithCancel(t.Context())
		if stopped, err := b.m.Resume(ctx, func(string) { cancel() }); !stopped || err != nil {
			t.Fatalf("stopped: %t, %v", stopped, err)
		}
		b.boot("skiff", from)
	}
	b.resume(t.Context())
	b.hasFailed("restarted 3 times")
}

// TestBecomes checks the cases in which the process becomes the new executable.
func TestBecomes(t *testing.T) {
	const final = `case $0 in */skiff) echo the new version runs; exit;; esac; `
	for name, script := range map[string]string{
		"accepted":       `mv "$0" "$DIR/skiff"`,
		"another format": `echo '{"format": 1000}' >"$DIR/version"; exit 1`,
	} {
		b := started(t, final+script)
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), resumeVariable+"="+b.dir)
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != "the new version runs\n" {
			t.Errorf("%s: %s%v", name, out, err)
		}
	}
}

// TestReturnFromNewerKubernetes checks that only a new format keeps the old version from returning.
func TestReturnFromNewerKubernetes(t *testing.T) {
	next := utilversion.MustParse(version.Kubernetes).AddMinor(1) // no later one gets a trial
	b := started(t, `echo '{"format": 1, "kubernetes": "v`+next.String()+`", "node": "shed"}' >"$DIR/version"; exit 1`)
	b.resume(t.Context())
	b.hasFailed("the new version exited")
	if m, err := datadir.ReadMarker(b.dir); err != nil || m.Node != "shed" || b.m.isMarkedNewer() {
		t.Errorf("the marker is %+v, %v", m, err)
	}
}

// TestSecondProcess checks that a start by mistake does not disturb a trial.
func TestSecondProcess(t *testing.T) {
	b := started(t, "exit 1")
	defer b.m.lock().Close()
	if b.resume(t.Context()); !exists(b.m.candidate) || b.m.readRecord().Starts != 0 {
		t.Errorf("%+v", b.m.readRecord())
	}
}

func TestArchives(t *testing.T) {
	b := newBox(t)
	archives, a, newer := Archives(b.dir), release.Archive{Version: to, Arch: "arm"}, release.Archive{Version: "v0.4.1", Arch: "arm"}
	data := releasetest.Archive(t, a, []byte("for another box"))
	if archives.Put(a, bytes.NewReader(data[:100])) == nil || archives.Put(newer, bytes.NewReader(data)) == nil || exists(archives.Path(a)) || exists(archives.Path(newer)) {
		t.Error("a bad archive was stored")
	}
	if err := archives.Put(a, bytes.NewReader(data)); err != nil {
		t.Fatal(err)
	}
	fetch := func(a release.Archive) ([]byte, error) {
		here, there := net.Pipe()
		go b.m.Serve(t.Context(), there, nil)
		r, err := Open(t.Context(), here, a)
		if err != nil {
			return nil, err
		}
		defer r.Close()
		return io.ReadAll(r)
	}
	if got, err := fetch(a); err != nil || !bytes.Equal(got, data) {
		t.Errorf("%d of %d bytes, %v", len(got), len(data), err)
	}
	b.write(a.Name(), "private")
	if got, err := fetch(release.Archive{Version: "..", Arch: "arm"}); err == nil {
		t.Errorf("a file outside: %q", got)
	}
	if b.must(Clean, nil, ""); exists(archives.Path(a)) || !exists(filepath.Dir(archives.Path(newer))) {
		t.Error("Clean has not removed exactly the old version")
	}
}

func TestContainer(t *testing.T) {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), resumeVariable+"="+newBox(t).dir)
	cmd.SysProcAttr = &unix.SysProcAttr{Cloneflags: unix.CLONE_NEWPID}
	out, err := cmd.Output()
	if errors.Is(err, unix.EPERM) {
		t.Skip("this needs root")
	}
	if !strings.Contains(string(out), "start it from the image") {
		t.Errorf("%s%v", out, err)
	}
}

func TestKeepsSELinuxLabel(t *testing.T) {
	const attribute, label = "security.selinux", "system_u:object_r:container_runtime_exec_t:s0"
	b := newBox(t)
	if err := unix.Setxattr(b.path("skiff"), attribute, []byte(label), 0); err != nil {
		t.Skipf("cannot label files: %v", err)
	}
	b.must(Prepare, build(t, ""), Prepared)
	got := make([]byte, 100)
	if _, err := unix.Getxattr(b.m.candidate, attribute, got); err != nil || !bytes.HasPrefix(got, []byte(label)) {
		t.Errorf("the new executable has the label %q, %v", got, err)
	}
}
