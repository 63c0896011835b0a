package ecosystem

import (
	"fmt"
	"net"
	"net/http"
	"net/http/cgi"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"skiff/internal/files/datadir"
	"skiff/test/e2e/host"
	"skiff/test/script"
)

// patience has room for the election of a leader and for slow probes on a loaded machine.
const patience = 4 * time.Minute

// TestEcosystem runs each script in testdata on a box of its own, which has host.BoxImage. In
// addition to the commands of testscript and package script, scripts have
//
//	kubectl ARGS...            the built-in kubectl, as administrator
//	tool PROGRAM...            put programs into the PATH; they run on the box, as administrator
//	image PROGRAM TAG ARGS...  import an image that runs the program with these first arguments; see box.image
//	sources PROGRAM...         make links with these names to the modules of the programs
//	serve-git DIR              serve the repositories in a directory to pods, at $GIT
//	restart FLAG...            start the server again, with these flags
//	private DIR...             give the box empty directories of its own at these paths
//
// "exec skiff ARGS..." runs Skiff on the box.
// $ADDRESS is the box's address. "exec neighbour COMMAND..." runs a command on another host in its
// network, which has the address $NEIGHBOUR. No host has the address $UNUSED.
func TestEcosystem(t *testing.T) {
	files := scripts(t)
	if err := host.Usable(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := datadir.RemoveExternal(mountPoints.made); err != nil {
			t.Error(err)
		}
	})
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".txtar")
		if versions[name] == nil {
			t.Run(name, func(t *testing.T) { run(t, file, "") })
		}
		for _, version := range versions[name] {
			t.Run(name+"-"+version, func(t *testing.T) { run(t, file, version) })
		}
	}
}

// versions has the scripts that run once for each of several values of $VERSION.
var versions = map[string][]string{"kubectl": {"1.36", "1.38"}}

func run(t *testing.T, file, version string) {
	if needsKernel[strings.TrimSuffix(filepath.Base(file), ".txtar")] {
		runInMachine(t, file) // alone, because emulation takes both cores
		return
	}
	t.Parallel()
	lan := host.NewNetwork(t)
	neighbour := host.New(t, host.Config{Network: lan})
	b := &box{host.New(t, host.Config{Network: lan, ResolvConf: "search lan.example\nnameserver " + neighbour.Addr.String() + "\n"}), neighbour}
	b.Start()
	t.Cleanup(func() { b.showLogs(t) })
	b.ImportBox()
	commands := script.Commands()
	for name, command := range map[string]func(*testscript.TestScript, []string){
		"kubectl": kubectl, "tool": b.tool, "image": b.image, "sources": link, "serve-git": b.serveGit,
		"restart": b.restart, "private": b.private, "until": until,
	} {
		commands[name] = func(ts *testscript.TestScript, neg bool, args []string) {
			if neg || len(args) == 0 {
				ts.Fatalf("%s needs arguments, and cannot be negated", name)
			}
			command(ts, args)
		}
	}
	testscript.Run(t, testscript.Params{Files: []string{file}, Cmds: commands, Setup: func(e *testscript.Env) error {
		e.Setenv("VERSION", version)
		return b.setup(e)
	}})
}

// scripts returns the scripts that $SKIFF_ECOSYSTEM names, which can be "all".
func scripts(t *testing.T) []string {
	t.Helper()
	selected := os.Getenv("SKIFF_ECOSYSTEM")
	switch selected {
	case "":
		t.Skip("the programs take long to compile; run make test-ecosystem")
	case "all":
		selected = "*"
	}
	var files []string
	for name := range strings.FieldsSeq(selected) {
		if name == "flannel" { // see TestFlannel
			continue
		}
		found, err := filepath.Glob(filepath.Join("testdata", name+".txtar"))
		if err != nil || len(found) == 0 {
			t.Fatalf("there is no script %q in testdata: %v", name, err)
		}
		files = append(files, found...)
	}
	return files
}

// box is the host of one script.
type box struct {
	*host.Host
	neighbour *host.Host
}

// showLogs prints the last lines of each container's log after a failure.
func (b *box) showLogs(t *testing.T) {
	if t.Failed() {
		t.Log(b.Run("sh", "-c", `tail -n 20 "$0"/logs/pods/*/*/*.log`, b.DataDir).Stdout)
	}
}

func (b *box) setup(e *testscript.Env) error {
	for _, dir := range []string{"bin", "home"} {
		if err := os.MkdirAll(filepath.Join(b.Dir, dir), 0o755); err != nil {
			return err
		}
	}
	e.Setenv("PATH", filepath.Join(b.Dir, "bin")+string(os.PathListSeparator)+e.Getenv("PATH"))
	e.Setenv("HOME", filepath.Join(b.Dir, "home"))
	e.Setenv("ADDRESS", b.Addr.String())
	e.Setenv("DATA_DIR", b.DataDir)
	e.Setenv("NEIGHBOUR", b.neighbour.Addr.String())
	e.Setenv("UNUSED", b.Addr.Next().String())
	e.Setenv("GOARCH", runtime.GOARCH)
	if err := b.install("neighbour", "nsenter --net=/run/netns/"+b.neighbour.Name); err != nil {
		return err
	}
	if err := b.install("skiff", fmt.Sprintf("env SKIFF_CONFIG='%s' '%s'", b.ConfigFile, b.Binary)); err != nil {
		return err
	}
	return b.install("kubectl", fmt.Sprintf("env SKIFF_CONFIG='%s' '%s' kubectl", b.ConfigFile, b.Binary))
}

// install puts a command into the scripts' PATH that runs in the box's network.
func (b *box) install(name, command string) error {
	wrapper := fmt.Sprintf("#!/bin/sh\nexec nsenter --net=/run/netns/%s %s \"$@\"\n", b.Name, command)
	return os.WriteFile(filepath.Join(b.Dir, "bin", name), []byte(wrapper), 0o755)
}

func (b *box) tool(ts *testscript.TestScript, args []string) {
	for _, name := range args {
		path, err := build(name)
		ts.Check(err)
		// Clients name their field manager after their executable, whose name in the cache has a hash.
		named := filepath.Join(b.Dir, "home", name)
		ts.Check(os.Symlink(path, named))
		ts.Check(b.install(name, fmt.Sprintf("env KUBECONFIG='%s' '%s'", b.Kubeconfig, named)))
	}
}

func (b *box) restart(_ *testscript.TestScript, flags []string) {
	b.Stop()
	b.Start(flags...)
}

// mountPoints are the directories that private has created on the machine.
var mountPoints struct {
	sync.Mutex
	made []string
}

// private keeps what pods write to their hostPath volumes from the machine, and from other boxes.
func (b *box) private(ts *testscript.TestScript, dirs []string) {
	for _, dir := range dirs {
		// Only the mount is the box's own. Removing its mount point would take it from other boxes too, so that waits for the end.
		mountPoints.Lock()
		mountPoints.made = append(mountPoints.made, datadir.MissingParents(filepath.Join(dir, "file"))...)
		mountPoints.Unlock()
		// Mounts that are only covered would still count as those of another instance.
		const script = `mkdir -p "$0" && { umount -ql "$0"/*; mount -t tmpfs -o mode=755 tmpfs "$0"; }`
		if r := b.Run("sh", "-c", script, dir); r.Code != 0 {
			ts.Fatalf("mount %s: %s", dir, r.Stderr)
		}
	}
}

func (b *box) serveGit(ts *testscript.TestScript, args []string) {
	git, err := exec.LookPath("git")
	ts.Check(err)
	var listener net.Listener
	ts.Check(b.Inside(func() (err error) {
		listener, err = net.Listen("tcp", net.JoinHostPort(b.Addr.String(), "0"))
		return err
	}))
	server := &http.Server{Handler: &cgi.Handler{Path: git, Args: []string{"http-backend"}, Env: []string{"GIT_HTTP_EXPORT_ALL=1", "GIT_PROJECT_ROOT=" + ts.MkAbs(args[0])}}}
	go server.Serve(listener)
	ts.Defer(func() { server.Close() })
	ts.Setenv("GIT", "http://"+listener.Addr().String())
}

func link(ts *testscript.TestScript, args []string) {
	for _, name := range args {
		dir, err := sources(name)
		ts.Check(err)
		ts.Check(os.Symlink(dir, ts.MkAbs(name)))
	}
}

func kubectl(ts *testscript.TestScript, args []string) { ts.Check(ts.Exec("kubectl", args...)) }

func until(ts *testscript.TestScript, args []string) {
	if len(args) < 2 {
		ts.Fatalf("usage: until REGEXP COMMAND...")
	}
	script.Until(ts, patience, args[0], args[1:]...)
}
