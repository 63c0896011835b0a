// Package initsystemtest has the tests that every initsystem.System passes, and a fake one for tests of
// those who use an init system.
package initsystemtest

import (
	"context"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"skiff/internal/files/datadir"
	"skiff/internal/host/initsystem"
)

// dirFile names the data directory of a program that Main runs, next to that program.
const dirFile = ".dir"

// Main is the service that the tests start. TestMain has to call it first. It returns if this process
// was not started as a service. Otherwise it uses the data directory until it gets SIGTERM.
func Main() {
	if len(os.Args) != 2 || os.Args[1] != string(datadir.Server) && os.Args[1] != string(datadir.Agent) {
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	dir, err := os.ReadFile(os.Args[0] + dirFile)
	if err == nil {
		var d *datadir.Dir
		if d, err = datadir.Open(string(dir), datadir.Role(os.Args[1])); err == nil {
			<-ctx.Done()
			err = d.Close()
		}
	}
	if err != nil {
		os.Stderr.WriteString(err.Error() + "\n")
		os.Exit(1)
	}
	os.Exit(0)
}

// Test registers, starts, stops and removes services, which run this executable. root is where the
// system's files are.
func Test(t *testing.T, system initsystem.System, root string) {
	for _, role := range []datadir.Role{datadir.Server, datadir.Agent} {
		t.Run(string(role), func(t *testing.T) {
			s := &suite{T: t, system: system, root: root, service: install(t, role)}
			s.run()
		})
	}
}

// install copies this executable to a directory of its own, and returns it as a service.
func install(t *testing.T, role datadir.Role) initsystem.Service {
	t.Helper()
	s := initsystem.Service{Role: role, Program: filepath.Join(t.TempDir(), "skiff"), DataDir: t.TempDir()}
	program, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	for path, content := range map[string][]byte{s.Program: program, s.Program + dirFile: []byte(s.DataDir)} {
		if err := os.WriteFile(path, content, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

type suite struct {
	*testing.T
	system  initsystem.System
	root    string
	service initsystem.Service
}

func (s *suite) run() {
	defined := s.system.Definition(s.service)
	boots := defined.AtBoot == "" // otherwise users have to start it at boot
	s.wants("before it exists", initsystem.Status{})
	s.remove() // nothing

	var made []string
	for _, f := range defined.Files {
		path := filepath.Join(s.root, f.Path)
		made = append(made, missingDirs(path)...)
		s.must(os.MkdirAll(filepath.Dir(path), 0o755))
		s.must(os.WriteFile(path, f.Content, f.Mode))
	}
	for range 2 {
		s.must(s.system.Reload(s.Context(), s.service))
		s.wants("with files only", initsystem.Status{})
	}
	for range 2 {
		s.must(s.system.SetEnabled(s.Context(), s.service, true))
		s.wants("enabled", initsystem.Status{Enabled: boots})
	}
	for range 2 {
		s.must(s.system.Start(s.Context(), s.service))
		s.awaitOwner(s.service.Role)
		s.wants("started", initsystem.Status{Enabled: boots, Running: true})
	}
	for range 2 {
		s.must(s.system.Stop(s.Context(), s.service))
		s.awaitOwner("")
		s.wants("stopped", initsystem.Status{Enabled: boots})
	}
	s.must(s.system.SetEnabled(s.Context(), s.service, false))
	s.wants("disabled", initsystem.Status{})
	s.must(s.system.Start(s.Context(), s.service))
	s.awaitOwner(s.service.Role)
	s.wants("started without being enabled", initsystem.Status{Running: true})
	s.must(s.system.Stop(s.Context(), s.service))
	s.awaitOwner("")

	s.remove()
	s.wants("removed", initsystem.Status{})
	for _, dir := range slices.Backward(made) {
		if err := os.Remove(dir); err != nil {
			s.Errorf("left in a directory of the service: %v", err)
		}
	}
}

// missingDirs returns the directories above a path that do not exist, outer ones first.
func missingDirs(path string) (dirs []string) {
	for dir := filepath.Dir(path); ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(dir); err == nil {
			slices.Reverse(dirs)
			return dirs
		}
		dirs = append(dirs, dir)
	}
}

func (s *suite) remove() {
	s.Helper()
	s.must(s.system.Stop(s.Context(), s.service))
	s.must(s.system.SetEnabled(s.Context(), s.service, false))
	defined := s.system.Definition(s.service)
	for _, f := range defined.Files {
		s.must(os.RemoveAll(filepath.Join(s.root, f.Path)))
	}
	for _, log := range defined.Logs {
		s.must(os.RemoveAll(filepath.Join(s.root, log)))
	}
	s.must(s.system.Reload(s.Context(), s.service))
}

func (s *suite) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// wants waits until the service has a status: an init system notices the end of a process a moment
// after it has released its data directory.
func (s *suite) wants(when string, want initsystem.Status) {
	s.Helper()
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		got, err := s.system.Status(s.Context(), s.service)
		if err == nil && got == want {
			return
		}
		if time.Now().After(deadline) {
			s.Fatalf("%s %s: %+v, %v; want %+v", s.service.Name(), when, got, err, want)
		}
	}
}

// logs returns what the service has logged to its own files.
func (s *suite) logs() (text string) {
	for _, log := range s.system.Definition(s.service).Logs {
		for _, path := range []string{log, filepath.Join(log, "current")} {
			if b, err := os.ReadFile(filepath.Join(s.root, path)); err == nil {
				text += string(b)
			}
		}
	}
	return text
}

// awaitOwner waits until a process with a role uses the data directory, none for "".
func (s *suite) awaitOwner(role datadir.Role) {
	s.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		owner, err := datadir.OwnerOf(s.service.DataDir)
		s.must(err)
		if owner == nil && role == "" || owner != nil && owner.Role == role {
			return
		}
		if time.Now().After(deadline) {
			s.Fatalf("%v uses the data directory, want %q\n%s", owner, role, s.logs())
		}
	}
}
