package datadir_test

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"skiff/internal/files/datadir"
	"skiff/internal/version"
)

// TestMain lets the tests run this executable as another process that uses a directory: DATADIR is
// the directory, ROLE the role of the process.
func TestMain(m *testing.M) {
	dir := os.Getenv("DATADIR")
	if dir == "" {
		os.Exit(m.Run())
	}
	d, err := datadir.Open(dir, datadir.Role(os.Getenv("ROLE")))
	if err != nil {
		os.Stdout.WriteString(err.Error() + "\n")
		os.Exit(1)
	}
	os.Stdout.WriteString("open\n")
	_, _ = io.Copy(io.Discard, os.Stdin) // until the test has ended
	_ = d.Close()
}

// other starts a process that uses dir, and waits until it does.
func other(t *testing.T, dir string, role datadir.Role) *exec.Cmd {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "DATADIR="+dir, "ROLE="+string(role))
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	line := make([]byte, 512)
	n, err := out.Read(line)
	if err != nil || string(line[:n]) != "open\n" {
		t.Fatalf("the other process: %q, %v", line[:n], err)
	}
	return cmd
}

func open(t *testing.T, dir string) *datadir.Dir {
	t.Helper()
	d, err := datadir.Open(dir, datadir.Server)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func closed(t *testing.T, d *datadir.Dir) {
	t.Helper()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestMarker(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "b", "data")
	d := open(t, dir)
	if err := d.Update(func(m *datadir.Marker) { m.Node = "box" }); err != nil {
		t.Fatal(err)
	}
	closed(t, d)
	before, err := os.Stat(filepath.Join(dir, "version"))
	if err != nil {
		t.Fatal(err)
	}
	d = open(t, dir)
	defer closed(t, d)
	m := d.Marker()
	b := filepath.Dir(dir)
	if m.Node != "box" || m.Format != 4 || m.Skiff != version.Skiff || !slices.Equal(m.External, []string{filepath.Dir(b), b}) || m.Foreign != nil {
		t.Errorf("read back: %+v", m)
	}
	if after, err := os.Stat(filepath.Join(dir, "version")); err != nil || !os.SameFile(before, after) {
		t.Errorf("a second start rewrote the marker: %v", err)
	}
	if st, err := os.Stat(dir); err != nil || st.Mode().Perm() != 0o700 {
		t.Errorf("the directory: %v, %v", st.Mode(), err)
	}
}

// TestVersions checks that data of a newer version is rejected and not changed, and that data of an
// older version is used.
func TestVersions(t *testing.T) {
	for name, tc := range map[string]struct {
		marker, err string
	}{
		"newer format":       {`{"format":5,"skiff":"v9.0.0","kubernetes":"v1.37.2+skiff1"}`, "was last used by skiff v9.0.0"},
		"newer Kubernetes":   {`{"format":1,"skiff":"v0.9.0","kubernetes":"v1.38.0+skiff1"}`, "(Kubernetes v1.38.0+skiff1, data format 1), newer than this"},
		"older Kubernetes":   {`{"format":1,"skiff":"v0.0.9","kubernetes":"v1.36.9+skiff1"}`, ""},
		"newer patch":        {`{"format":1,"skiff":"v0.1.9","kubernetes":"v1.37.9+skiff1"}`, ""},
		"damaged":            {`{"format":`, "is damaged"},
		"cut by a power cut": {``, ""},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "version")
			if err := os.WriteFile(path, []byte(tc.marker), 0o600); err != nil {
				t.Fatal(err)
			}
			d, err := datadir.Open(dir, datadir.Server)
			if tc.err == "" {
				if err != nil {
					t.Fatal(err)
				}
				defer closed(t, d)
				if m := d.Marker(); m.Skiff != version.Skiff || m.Kubernetes != version.Kubernetes {
					t.Errorf("not marked by this version: %+v", m)
				}
				return
			}
			if err == nil || !strings.Contains(err.Error(), tc.err) || strings.Contains(err.Error(), "\n") {
				t.Errorf("error %v", err)
			}
			if b, err := os.ReadFile(path); err != nil || string(b) != tc.marker {
				t.Errorf("the marker is now %q, %v", b, err)
			}
			if owner, err := datadir.OwnerOf(dir); owner != nil || err != nil {
				t.Errorf("still locked by %v, %v", owner, err)
			}
		})
	}
}

func TestReclaim(t *testing.T) {
	earlier := &datadir.Marker{Format: 2, Skiff: "v0.1.0", Kubernetes: "v1.37.2+skiff1"}
	for marker, want := range map[string]string{
		`{"format":2,"skiff":"v0.1.1","kubernetes":"v1.37.3+skiff1","node":"a"}`: "v1.37.3+skiff1",
		`{"format":2,"skiff":"v0.2.0","kubernetes":"v1.38.0+skiff1","node":"a"}`: earlier.Kubernetes,
		`{"format":2,"skiff":"v0.3.0","kubernetes":"v1.39.0+skiff1","node":"a"}`: "refused",
		`{"format":3,"skiff":"v0.2.0","kubernetes":"v1.37.2+skiff1","node":"a"}`: "refused",
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "version"), []byte(marker), 0o600); err != nil {
			t.Fatal(err)
		}
		_, refused := errors.AsType[*datadir.NewerError](datadir.Reclaim(dir, earlier))
		m, err := datadir.ReadMarker(dir)
		if err != nil || m.Node != "a" || refused != (want == "refused") || !refused && m.Kubernetes != want {
			t.Errorf("%s: refused %v, now %+v, %v; want %s", marker, refused, m, err, want)
		}
	}
}

// TestRole checks that an agent cannot use a server's directory, and vice versa, and that both can
// use one that is unused.
func TestRole(t *testing.T) {
	for name, tc := range map[string]struct {
		marker string
		as     datadir.Role
		err    string // after the directory
	}{
		"a server's, for a server":    {`{"format":1,"role":"server"}`, datadir.Server, ""},
		"an agent's, for an agent":    {`{"format":1,"role":"agent"}`, datadir.Agent, ""},
		"not served from yet":         {`{"format":1}`, datadir.Agent, ""},
		"a server's, for an agent":    {`{"format":1,"role":"server"}`, datadir.Agent, " belongs to a skiff server, not to a skiff agent: run it as that, or change its role with `skiff rejoin agent --server https://HOST:6443 --token TOKEN`, which keeps volumes and pods"},
		"an agent's, for a server":    {`{"format":1,"role":"agent"}`, datadir.Server, " belongs to a skiff agent, not to a skiff server: run it as that, or change its role with `skiff rejoin server --server https://HOST:6443 --token TOKEN`, which keeps volumes and pods"},
		"an older server's, likewise": {`{"format":1,"store":"a"}`, datadir.Agent, " belongs to a skiff server, not to a skiff agent: run it as that, or change its role with `skiff rejoin agent --server https://HOST:6443 --token TOKEN`, which keeps volumes and pods"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "version")
			if err := os.WriteFile(path, []byte(tc.marker), 0o600); err != nil {
				t.Fatal(err)
			}
			usable := datadir.CheckUsable(dir, tc.as)
			d, err := datadir.Open(dir, tc.as)
			if tc.err == "" {
				if err != nil || usable != nil {
					t.Fatalf("%v; usable: %v", err, usable)
				}
				closed(t, d)
				return
			}
			var role *datadir.RoleError
			if !errors.As(err, &role) || err.Error() != dir+tc.err || usable == nil || usable.Error() != err.Error() {
				t.Errorf("error %v; usable: %v", err, usable)
			}
			if b, err := os.ReadFile(path); err != nil || string(b) != tc.marker {
				t.Errorf("the marker is now %q, %v", b, err)
			}
			if owner, err := datadir.OwnerOf(dir); owner != nil || err != nil {
				t.Errorf("still locked by %v, %v", owner, err)
			}
		})
	}
}

func TestLock(t *testing.T) {
	dir := t.TempDir()
	if owner, err := datadir.OwnerOf(dir); owner != nil || err != nil {
		t.Errorf("owner of an unused directory: %v, %v", owner, err)
	}
	cmd := other(t, dir, datadir.Server)
	_, err := datadir.Open(dir, datadir.Server)
	var inUse *datadir.InUseError
	if !errors.As(err, &inUse) || inUse.Owner == nil || inUse.Owner.PID != cmd.Process.Pid || inUse.Owner.Role != datadir.Server {
		t.Fatalf("a second process: %v", err)
	}
	if want := dir + " is in use by process " + strconv.Itoa(cmd.Process.Pid) + " (skiff server): "; !strings.HasPrefix(err.Error(), want) {
		t.Errorf("message %q", err)
	}
	if unit := inUse.Owner.Unit(); unit != "" {
		t.Errorf("unit %q", unit)
	}
	if err := inUse.Owner.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _ = cmd.Wait(); cmd.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGTERM {
		t.Errorf("ended by %v", cmd.ProcessState)
	}
	if owner, err := datadir.OwnerOf(dir); owner != nil || err != nil {
		t.Errorf("owner after the end: %v, %v", owner, err)
	}
	closed(t, open(t, dir))
}

// TestStopOthers checks that Stop does not stop a process that has reused the PID, or one that
// removes the directory.
func TestStopOthers(t *testing.T) {
	t.Run("a number that was given anew", func(t *testing.T) {
		dir, elsewhere := t.TempDir(), t.TempDir()
		cmd := other(t, elsewhere, datadir.Server)
		b, err := os.ReadFile(filepath.Join(elsewhere, "lock"))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "lock"), b, 0o600); err != nil {
			t.Fatal(err)
		}
		if owner, err := datadir.OwnerOf(dir); owner != nil || err != nil {
			t.Errorf("owner %v, %v", owner, err)
		}
		stays(t, cmd)
	})
	t.Run("one that no longer holds it", func(t *testing.T) {
		dir := t.TempDir()
		cmd := other(t, dir, datadir.Server)
		owner, err := datadir.OwnerOf(dir)
		if err != nil || owner == nil {
			t.Fatalf("owner %v, %v", owner, err)
		}
		if err := os.Remove(filepath.Join(dir, "lock")); err != nil {
			t.Fatal(err)
		}
		if err := owner.Stop(t.Context()); err != nil {
			t.Error(err)
		}
		stays(t, cmd)
	})
	t.Run("one that uninstalls", func(t *testing.T) {
		dir := t.TempDir()
		cmd := other(t, dir, datadir.Uninstall)
		owner, err := datadir.OwnerOf(dir)
		if err != nil || owner == nil {
			t.Fatalf("owner %v, %v", owner, err)
		}
		if err := owner.Stop(t.Context()); err == nil || !strings.Contains(err.Error(), "wait for it to finish") {
			t.Error(err)
		}
		stays(t, cmd)
	})
}

// stays checks that a process was not sent a signal, by killing it with another one.
func stays(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	if _ = cmd.Wait(); cmd.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
		t.Errorf("ended by %v", cmd.ProcessState)
	}
}

// TestStopInTime checks that a process that does not stop is reported, and not killed.
func TestStopInTime(t *testing.T) {
	dir := t.TempDir()
	cmd := other(t, dir, datadir.Server)
	if err := cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	owner, err := datadir.OwnerOf(dir)
	if err != nil || owner == nil {
		t.Fatalf("owner %v, %v", owner, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := owner.Stop(ctx); !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "did not stop") {
		t.Errorf("error %v", err)
	}
	if err := cmd.Process.Signal(syscall.SIGCONT); err != nil {
		t.Errorf("it was killed: %v", err)
	}
}

// TestHostsFile checks that a missing hosts file is created, and that uninstall removes it only if
// nobody has changed it.
func TestHostsFile(t *testing.T) {
	root := t.TempDir()
	d := open(t, filepath.Join(root, "data"))
	defer closed(t, d)
	path := filepath.Join(root, "hosts")
	for _, edited := range []bool{false, true} {
		for range 2 {
			if err := d.MakeHostsFile(path); err != nil {
				t.Fatal(err)
			}
		}
		if b, err := os.ReadFile(path); err != nil || !strings.Contains(string(b), "127.0.0.1\tlocalhost\n") {
			t.Errorf("hosts file: %q, %v", b, err)
		}
		if edited {
			if err := os.WriteFile(path, []byte("192.0.2.1 printer\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if err := datadir.RemoveExternal(d.Marker().External); err != nil {
			t.Error(err)
		}
		if _, err := os.Stat(path); (err == nil) != edited {
			t.Errorf("edited: %v, after the removal: %v", edited, err)
		}
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := d.MakeHostsFile(path); err != nil {
		t.Error(err)
	}
	if b, err := os.ReadFile(path); err != nil || len(b) > 0 {
		t.Errorf("an existing hosts file was replaced: %q, %v", b, err)
	}
}

// TestMade checks that an external directory is recorded, and removed once it is empty.
func TestMade(t *testing.T) {
	root := t.TempDir()
	d := open(t, filepath.Join(root, "data"))
	defer closed(t, d)
	full := filepath.Join(root, "full")
	empty := filepath.Join(full, "a")
	for range 2 {
		if err := d.MakeExternal(empty); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.MakeExternal(root); err != nil {
		t.Fatal(err)
	}
	made := d.Marker().External
	if !slices.Equal(made, []string{full, empty}) {
		t.Errorf("made %q", made)
	}
	if err := os.WriteFile(filepath.Join(full, "letter"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := datadir.RemoveExternal(made); err != nil {
			t.Error(err)
		}
	}
	if _, err := os.Stat(empty); !os.IsNotExist(err) {
		t.Errorf("an empty directory stays: %v", err)
	}
	if _, err := os.Stat(filepath.Join(full, "letter")); err != nil {
		t.Error(err)
	}
}

// TestExternalLink makes a link that is removed with the data directory, and leaves what others have made.
func TestExternalLink(t *testing.T) {
	parent, root := t.TempDir(), t.TempDir()
	target, link, taken := t.TempDir(), filepath.Join(parent, "a", "link"), filepath.Join(parent, "taken")
	if err := errors.Join(os.MkdirAll(filepath.Join(taken, "pods"), 0o755), os.MkdirAll(filepath.Dir(link), 0o755), os.Symlink("/nowhere/at/all", link)); err != nil {
		t.Fatal(err)
	}
	d, err := datadir.Open(root, datadir.Server)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	for range 2 {
		if err := errors.Join(d.MakeExternalLink(link, target), d.MakeExternalLink(taken, target)); err != nil {
			t.Fatal(err)
		}
	}
	for was, create := range map[string]func() error{
		"missing":            func() error { return nil },
		"an absolute link":   func() error { return os.Symlink(target, link) },
		"an empty directory": func() error { return os.Mkdir(link, 0o755) },
	} {
		if err := errors.Join(os.Remove(link), create(), d.MakeExternalLink(link, target)); err != nil {
			t.Fatal(err)
		}
		if got, err := os.Readlink(link); filepath.IsAbs(got) || datadir.LinkTarget(link) != target {
			t.Errorf("it was %s, and leads to %q, %v", was, got, err)
		}
	}
	if info, err := os.Lstat(taken); err != nil || !info.IsDir() {
		t.Errorf("the directory was replaced: %v", err)
	}
	if err := datadir.RemoveExternal(d.Marker().External); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Lstat(link); !os.IsNotExist(err) {
		t.Errorf("the link is left: %v", err)
	}
}

func TestCheckReadable(t *testing.T) {
	for marker, newer := range map[string]bool{`{"format":1}`: false, `{"format":`: false, `{"format":99}`: true} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "version"), []byte(marker), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := datadir.CheckReadable(dir); (err != nil) != newer {
			t.Errorf("%s: %v", marker, err)
		}
	}
}
