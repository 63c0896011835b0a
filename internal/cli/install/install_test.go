package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"skiff/internal/files/datadir"
	"skiff/internal/host/initsystem"
	"skiff/internal/host/initsystem/initsystemtest"
	"skiff/internal/host/runstate"
	"skiff/runtime/instance"
)

const (
	dataDir   = "/var/lib/skiff"
	installed = "/usr/local/bin/skiff"
	unit      = "/etc/fake/skiff"
)

// box is a box on which versions of skiff can be installed. A version is a program with its name as
// content.
type box struct {
	*testing.T
	root    string
	system  *initsystemtest.Fake
	options Options
	// versions are those that the service has run, in their order.
	versions []string
	mu       sync.Mutex // for versions
	// broken fails to start, format2 does as well, but changes the format of the data directory
	// first, and slow never gets ready.
	broken, format2, slow string
	notes                 []string
	// noted is called after each note.
	noted func()
}

func newBox(t *testing.T) *box {
	b := &box{T: t, root: t.TempDir(), noted: func() {}}
	b.system = &initsystemtest.Fake{Root: b.root, Run: b.serve}
	b.options = Options{Role: datadir.Server, DataDir: dataDir, System: b.system, Root: b.root, UndoStart: func(context.Context) error {
		return errors.Join(os.RemoveAll(b.path(dataDir)), os.Remove(b.path("/var/lib")), os.Remove(b.path("/var")), os.RemoveAll(b.path("/run")))
	}}
	b.write("/etc/hostname", "box\n")
	b.write("/usr/local/bin/other", "")
	t.Cleanup(func() { b.must(b.system.Stop(context.Background(), initsystem.Service{Role: datadir.Server})) })
	return b
}

func (b *box) started() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.versions)
}

func (b *box) path(p string) string { return filepath.Join(b.root, p) }

func (b *box) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func (b *box) write(path, text string) {
	b.Helper()
	b.must(os.MkdirAll(filepath.Dir(b.path(path)), 0o755))
	b.must(os.WriteFile(b.path(path), []byte(text), 0o644))
}

func (b *box) read(path string) string {
	b.Helper()
	text, err := os.ReadFile(b.path(path))
	b.must(err)
	return string(text)
}

// serve is the service.
func (b *box) serve(ctx context.Context, s initsystem.Service) error {
	text, err := os.ReadFile(b.path(s.Program))
	if err != nil {
		return err
	}
	version := string(text)
	b.mu.Lock()
	b.versions = append(b.versions, version)
	b.mu.Unlock()
	state, err := runstate.Open(b.path(instance.Of(s.DataDir).RunDir()), s.Role)
	if err != nil {
		return err
	}
	err = func() error {
		d, err := datadir.Open(b.path(s.DataDir), s.Role)
		if err != nil {
			return err
		}
		defer d.Close()
		if version == b.format2 {
			if err := d.Update(func(m *datadir.Marker) { m.Format++ }); err != nil {
				return err
			}
		}
		switch version {
		case b.broken, b.format2:
			return errors.New(version + " is broken")
		case b.slow:
			state.Step("store", 0)
		default:
			state.Ready(runstate.Summary{URL: "https://192.0.2.1:6443"})
		}
		<-ctx.Done()
		return nil
	}()
	state.End(err)
	return err
}

// install installs a version.
func (b *box) install(version string, change ...func(*Options)) (*Result, error) {
	b.Helper()
	return b.installWith(b.Context(), version, change...)
}

func (b *box) installWith(ctx context.Context, version string, change ...func(*Options)) (*Result, error) {
	b.Helper()
	o := b.options
	o.Executable = filepath.Join(b.TempDir(), "skiff")
	b.must(os.WriteFile(o.Executable, []byte(version), 0o755))
	for _, f := range change {
		f(&o)
	}
	return Run(ctx, o, (*shown)(b))
}

func (b *box) mustInstall(version string, change ...func(*Options)) *Result {
	b.Helper()
	r, err := b.install(version, change...)
	b.must(err)
	return r
}

// shown notes what an installation shows.
type shown box

func (s *shown) Begin(string) func(error) { return func(error) {} }
func (s *shown) Update(string)            {}
func (s *shown) Note(text string)         { s.notes = append(s.notes, text); s.noted() }

// files describes all files, except for the data and the run directory.
func (b *box) files() map[string]string {
	b.Helper()
	files := map[string]string{}
	b.must(filepath.WalkDir(b.root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := strings.TrimPrefix(path, b.root)
		if name == dataDir || name == "/run" {
			return fs.SkipDir
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		files[name] = info.Mode().String()
		if d.Type().IsRegular() {
			files[name] += " " + b.read(name)
		}
		return nil
	}))
	return files
}

func (b *box) wantFiles(want map[string]string) {
	b.Helper()
	if got := b.files(); !maps.Equal(got, want) {
		for name := range want {
			if got[name] != want[name] {
				b.Errorf("%s is now %q, was %q", name, got[name], want[name])
			}
		}
		for name := range got {
			if want[name] == "" {
				b.Errorf("%s is new: %q", name, got[name])
			}
		}
	}
}

func (b *box) wantStatus(want initsystem.Status) {
	b.Helper()
	if got, err := b.system.Status(b.Context(), initsystem.Service{Role: b.options.Role}); got != want || err != nil {
		b.Errorf("the service: %+v, %v, want %+v", got, err, want)
	}
}

func (b *box) uninstall() []string {
	b.Helper()
	r, err := ReadRecord(b.root)
	b.must(err)
	b.must(r.StopService(b.Context(), b.system))
	b.must(b.options.UndoStart(b.Context()))
	notes, err := r.Remove(b.Context(), b.system)
	b.must(err)
	b.wantStatus(initsystem.Status{})
	return notes
}

var (
	up     = initsystem.Status{Enabled: true, Running: true}
	token  = Setting{Key: "token", Values: []string{"secret"}}
	server = Setting{Key: "server", Values: []string{"https://192.0.2.1:6443"}}
)

func with(settings ...Setting) func(*Options) {
	return func(o *Options) { o.Settings = settings }
}

// TestInstallAndRemove installs, upgrades and removes.
func TestInstallAndRemove(t *testing.T) {
	b := newBox(t)
	before := b.files()
	r := b.mustInstall("v1", with(server, token))
	if r.Program != installed || r.Upgraded || r.State.URL != "https://192.0.2.1:6443" {
		t.Errorf("result %+v", r)
	}
	b.wantStatus(up)
	for path, want := range map[string]string{
		installed: "-rwxr-xr-x v1", unit: "-rw-r--r-- /usr/local/bin/skiff server\n",
		ConfigFile: "-rw------- server: https://192.0.2.1:6443\n", // the box has joined, and forgets the token
	} {
		if got := b.files()[path]; got != want {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}

	b.mustInstall("v1")
	b.mustInstall("v1", with(server))
	if !slices.Equal(b.started(), []string{"v1"}) {
		t.Errorf("an installation that changes nothing restarts the service: %q", b.started())
	}
	if r := b.mustInstall("v2"); !r.Upgraded || r.State.Phase != runstate.Ready {
		t.Errorf("result of the upgrade: %+v", r)
	}
	b.mustInstall("v2", with(Setting{Key: "profiling", Bool: true, Values: []string{"true"}}))
	if !slices.Equal(b.started(), []string{"v1", "v2", "v2"}) || b.files()[installed] != "-rwxr-xr-x v2" {
		t.Errorf("after an upgrade, and another setting: %q, %q", b.started(), b.files()[installed])
	}
	b.wantStatus(up)

	if notes := b.uninstall(); len(notes) > 0 || len(b.notes) > 0 {
		t.Errorf("notes %q, %q", notes, b.notes)
	}
	b.wantFiles(before)
}

// TestFailures lets each step fail. Afterwards, the box is as it was: without skiff, or with the
// version before, which runs.
func TestFailures(t *testing.T) {
	for name, tc := range map[string]struct {
		do   func(*box) (context.Context, func(*Options))
		want string
	}{
		"files are not accepted": {func(b *box) (context.Context, func(*Options)) { b.system.Fail = "Reload"; return nil, nil }, "the fake fails to Reload"},
		"enabling":               {func(b *box) (context.Context, func(*Options)) { b.system.Fail = "SetEnabled"; return nil, nil }, "the fake fails to SetEnabled"},
		"starting":               {func(b *box) (context.Context, func(*Options)) { b.system.Fail = "Start"; return nil, nil }, "the fake fails to Start"},
		"the server fails":       {func(b *box) (context.Context, func(*Options)) { b.broken = "v2"; return nil, nil }, "skiff server failed to start: v2 is broken"},
		"the server gets stuck": {func(b *box) (context.Context, func(*Options)) {
			b.slow = "v2"
			return nil, func(o *Options) { o.Patience = 50 * time.Millisecond }
		}, "skiff server is not ready after 50ms without progress; see its log: fake log skiff"},
		"the user interrupts it": {func(b *box) (context.Context, func(*Options)) {
			b.slow = "v2"
			ctx, cancel := context.WithCancel(b.Context())
			go func() {
				_, _ = runstate.Wait(b.Context(), b.path(instance.Of(dataDir).RunDir()), func(s *runstate.State) bool { return s != nil && len(s.Steps) > 0 })
				cancel()
			}()
			return ctx, nil
		}, "interrupted"},
	} {
		for _, upgrade := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, upgrade %v", name, upgrade), func(t *testing.T) {
				b := newBox(t)
				b.write(ConfigFile, "# mine\ndata-dir: /var/lib/skiff\n")
				status := initsystem.Status{}
				if upgrade {
					b.mustInstall("v1", with(server))
					status = up
				}
				before := b.files()
				ctx, change := tc.do(b)
				if ctx == nil {
					ctx = t.Context()
				}
				if change == nil {
					change = func(*Options) {}
				}
				_, err := b.installWith(ctx, "v2", with(server, token), change)
				if err == nil || !strings.HasPrefix(err.Error(), tc.want) {
					t.Errorf("error %v, want %s", err, tc.want)
				}
				b.wantFiles(before)
				if b.system.Fail != "" {
					return // it also fails to undo that
				}
				b.wantStatus(status)
				if _, err := os.Stat(b.path(dataDir)); upgrade != (err == nil) {
					t.Errorf("the data directory: %v", err)
				}
				if upgrade {
					s, err := runstate.Wait(t.Context(), b.path(instance.Of(dataDir).RunDir()), func(s *runstate.State) bool { return s != nil && s.Phase == runstate.Ready })
					if err != nil || !slices.Equal(b.started(), []string{"v1", "v2", "v1"}) {
						t.Errorf("the version before does not run again: %q, %+v, %v", b.started(), s, err)
					}
				}
			})
		}
	}
}

// quickFailure is an init system whose service fails while its status is read, after the installation
// has looked for the state of the process.
type quickFailure struct {
	*initsystemtest.Fake
	runDir string
}

func (q quickFailure) Status(context.Context, initsystem.Service) (initsystem.Status, error) {
	w, err := runstate.Open(q.runDir, datadir.Server)
	if err != nil {
		return initsystem.Status{}, err
	}
	w.End(errors.New("the port is in use"))
	return initsystem.Status{Running: true, Restarting: true}, nil
}

// TestQuickFailure checks that the reason of a failure is reported, however soon it occurs.
func TestQuickFailure(t *testing.T) {
	b := newBox(t)
	i := &installation{Options: b.options, show: (*shown)(b)}
	i.System = quickFailure{b.system, i.runDir()}
	if err := i.follow(t.Context()); err == nil || !strings.Contains(err.Error(), "the port is in use") {
		t.Errorf("error %v", err)
	}
}

// TestStillStarting installs once more while the service is starting, and gives up. The service goes on.
func TestStillStarting(t *testing.T) {
	b := newBox(t)
	b.slow = "v1"
	b.mustInstall("v1", func(o *Options) { o.NoStart = true })
	b.must(b.system.Start(t.Context(), initsystem.Service{Role: datadir.Server, Program: installed, DataDir: dataDir}))
	_, err := runstate.Wait(t.Context(), b.path(instance.Of(dataDir).RunDir()), func(s *runstate.State) bool { return s != nil && len(s.Steps) > 0 })
	b.must(err)
	if _, err := b.install("v1", func(o *Options) { o.Patience = 50 * time.Millisecond }); err == nil || !strings.Contains(err.Error(), "is not ready after 50ms") {
		t.Errorf("error %v", err)
	}
	if is, _ := b.system.Status(t.Context(), initsystem.Service{Role: datadir.Server}); !is.Running || !slices.Equal(b.started(), []string{"v1"}) {
		t.Errorf("the service: %+v, started %q", is, b.started())
	}
}

// TestSlowStart checks that a user who waits for a start is told where its log is.
func TestSlowStart(t *testing.T) {
	b := newBox(t)
	b.slow = "v1"
	ctx, cancel := context.WithCancel(t.Context())
	b.noted = cancel
	_, err := b.installWith(ctx, "v1", func(o *Options) { o.Slow = time.Nanosecond })
	if want := []string{"still waiting, and `skiff status` may know why; see its log: fake log skiff"}; err == nil || !slices.Equal(b.notes, want) {
		t.Errorf("error %v, notes %q, want %q", err, b.notes, want)
	}
}

// TestNoWayBack upgrades to a version that changes the data directory before it fails. The version
// before could not read it, so the new one stays.
func TestNoWayBack(t *testing.T) {
	b := newBox(t)
	b.mustInstall("v1")
	b.format2 = "v2"
	_, err := b.install("v2")
	if err == nil || !strings.Contains(err.Error(), "v2 is broken. Skiff ") || !strings.Contains(err.Error(), "stays installed") {
		t.Errorf("error %v", err)
	}
	if !slices.Equal(b.started(), []string{"v1", "v2"}) || b.read(installed) != "v2" {
		t.Errorf("started %q, installed %s", b.started(), b.read(installed))
	}
}

// TestLater installs without starting, as for the image of an SD card.
func TestLater(t *testing.T) {
	b := newBox(t)
	before := b.files()
	r := b.mustInstall("v1", with(token), func(o *Options) { o.NoStart, o.NoEnable = true, true })
	if r.State != nil || r.Definition.StartCommand != "fake start skiff" {
		t.Errorf("result %+v", r)
	}
	b.wantStatus(initsystem.Status{})
	if b.read(ConfigFile) != "token: secret\n" {
		t.Errorf("the token that the first start needs: %q", b.read(ConfigFile))
	}
	for _, dir := range []string{"/srv/other", dataDir} {
		if err := ForgetToken(b.root, dir); err != nil {
			t.Fatal(err)
		}
		if forgotten := b.read(ConfigFile) == ""; forgotten != (dir != "/srv/other") {
			t.Errorf("after a process with the data directory %s has started: %q", dir, b.read(ConfigFile))
		}
	}
	b.mustInstall("v1")
	b.wantStatus(up)
	if b.read(ConfigFile) != "" {
		t.Errorf("the token after the first start: %q", b.read(ConfigFile))
	}
	b.mustInstall("v2", func(o *Options) { o.NoStart = true })
	b.wantStatus(up)
	if !slices.Equal(b.started(), []string{"v1"}) || b.read(installed) != "v2" {
		t.Errorf("started %q, installed %s", b.started(), b.read(installed))
	}
	b.mustInstall("v2")
	b.mustInstall("v2")
	if !slices.Equal(b.started(), []string{"v1", "v2"}) {
		t.Errorf("the version that was installed without a restart is not started: %q", b.started())
	}
	b.uninstall()
	b.wantFiles(before)
}

// TestPackage makes a service of what a package has brought.
func TestPackage(t *testing.T) {
	b := newBox(t)
	b.write(PackageFile, "apt-get remove skiff\n")
	b.write(packagedProgram, "v1")
	b.write(unit, "the package's")
	before := b.files()
	if _, err := b.install("v2"); err == nil || !strings.Contains(err.Error(), "upgrade it with the package manager, or remove it first: apt-get remove skiff") {
		t.Errorf("another program: %v", err)
	}
	b.wantFiles(before)
	r := b.mustInstall("", with(server), func(o *Options) { o.Executable = b.path(packagedProgram) })
	if r.Program != packagedProgram || !slices.Equal(b.started(), []string{"v1"}) {
		t.Errorf("%+v, started %q", r, b.started())
	}
	b.wantStatus(up)
	if notes := b.uninstall(); !slices.Equal(notes, []string{packagedProgram + " belongs to a package; to remove it: apt-get remove skiff"}) {
		t.Errorf("notes %q", notes)
	}
	b.wantFiles(before)
}

// TestExistingFiles checks that files that users have made or changed are kept.
func TestExistingFiles(t *testing.T) {
	b := newBox(t)
	b.write(ConfigFile, "# mine\nprofiling: true\n")
	b.write(installed, "v0")
	before := b.files()
	b.mustInstall("v1", with(server))
	if want := "# mine\nprofiling: true\nserver: https://192.0.2.1:6443\n"; b.read(ConfigFile) != want {
		t.Errorf("configuration %q, want %q", b.read(ConfigFile), want)
	}
	b.write(unit, "changed")
	b.mustInstall("v2")
	if b.read(unit) != "changed" || len(b.notes) != 1 || !strings.HasPrefix(b.notes[0], unit+" stays as it is") {
		t.Errorf("the changed file of the service: %q, %q", b.read(unit), b.notes)
	}
	if notes := b.uninstall(); !slices.Equal(notes, []string{installed + " stays, because it existed before the installation"}) {
		t.Errorf("notes %q", notes)
	}
	before[installed] = strings.ReplaceAll(b.files()[installed], "v1", "v2")
	b.wantFiles(before)

	b.mustInstall("v3", with(server))
	b.write(ConfigFile, "changed: since\n")
	if notes := b.uninstall(); len(notes) != 2 || !strings.HasPrefix(notes[0], ConfigFile+" stays, because") || b.read(ConfigFile) != "changed: since\n" {
		t.Errorf("notes %q, configuration %q", notes, b.read(ConfigFile))
	}
}

// TestRefused checks that nothing is changed if the box has another installation.
func TestRefused(t *testing.T) {
	for name, tc := range map[string]struct {
		prepare func(*box)
		change  func(*Options)
		want    string
	}{
		"another role":                      {func(b *box) { b.mustInstall("v1") }, func(o *Options) { o.Role = datadir.Agent }, "change its role with `skiff rejoin agent "},
		"another data directory":            {func(b *box) { b.mustInstall("v1") }, func(o *Options) { o.DataDir = "/srv" }, "/srv has no copy of it"},
		"another directory for the program": {func(b *box) { b.mustInstall("v1") }, func(o *Options) { o.BinDir = "/opt/bin" }, "skiff is in /usr/local/bin"},
		"a service made by hand":            {func(b *box) { b.write(unit, "mine") }, nil, "/etc/fake/skiff exists, and was not created by `skiff install`"},
		"a server in a terminal": {func(b *box) {
			d, err := datadir.Open(b.path(dataDir), datadir.Server)
			b.must(err)
			b.Cleanup(func() { d.Close() })
		}, nil, "/var/lib/skiff is in use by process"},
		"a damaged record":         {func(b *box) { b.write(RecordFile, "{") }, nil, RecordFile + " is damaged"},
		"a damaged configuration":  {func(b *box) { b.write(ConfigFile, "- a\n") }, with(server), ConfigFile + ": must consist of lines like KEY: VALUE"},
		"a directory without room": {nil, func(o *Options) { o.BinDir = "/../../../../../../../../proc" }, "choose another directory with --bin-dir"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBox(t)
			if tc.prepare != nil {
				tc.prepare(b)
			}
			if tc.change == nil {
				tc.change = func(*Options) {}
			}
			before, status := b.files(), initsystem.Status{Running: len(b.started()) > 0, Enabled: len(b.started()) > 0}
			_, err := b.install("v2", tc.change)
			if err == nil || !strings.Contains(err.Error(), tc.want) || strings.Contains(err.Error(), "\n") {
				t.Errorf("error %v, want one line with %s", err, tc.want)
			}
			b.wantFiles(before)
			b.wantStatus(status)
		})
	}
}

// TestSourceIsRemembered installs from a URL, changes a flag, and upgrades from an archive.
func TestSourceIsRemembered(t *testing.T) {
	b := newBox(t)
	url, archive := Source{Script: "https://a/install.sh", Mirror: "https://b"}, Source{Script: "./install.sh"}
	for _, step := range []struct{ given, want Source }{{url, url}, {Source{}, url}, {archive, archive}, {Source{}, archive}} {
		done, err := b.install("v1", func(o *Options) { o.Source = step.given })
		if err != nil || done.Source != step.want {
			t.Errorf("%+v: %+v, %v, want %+v", step.given, done, err, step.want)
		}
	}
}

// TestSuperseded checks that an installation does not wait for a server that takes no writes, but says why.
func TestSuperseded(t *testing.T) {
	b := newBox(t)
	b.mustInstall("v1", with(server))
	b.write(dataDir+"/store/branches.json", `{"own":{"id":"OLD"},"rivals":[{"id":"NEW","generation":1,"servers":["p:6443"]}]}`)
	b.slow = "v2"
	if _, err := b.install("v2"); err == nil || !strings.Contains(err.Error(), "skiff rejoin server --server https://p:6443") {
		t.Errorf("error %v", err)
	}
}

// ownLog is an init system whose service logs to a file.
type ownLog struct{ *initsystemtest.Fake }

func (ownLog) Definition(initsystem.Service) initsystem.Definition {
	return initsystem.Definition{Logs: []string{"/var/log/fake.log"}}
}

func TestLastWords(t *testing.T) {
	b := newBox(t)
	i := &installation{Options: b.options}
	i.System = ownLog{b.system}
	log := b.path("/var/log/fake.log")
	for text, want := range map[string]string{"": "", "\n": "", "one": "; the last line of its log: one", "one\ntwo\n": "; the last line of its log: two"} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(log), 0o755), os.WriteFile(log, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
		if got := i.lastWords(); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
