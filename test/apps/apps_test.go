package apps

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"skiff/test/apps/images"
	"skiff/test/e2e/host"
	"skiff/test/script"
)

// short are the applications that run without $SKIFF_APPS.
const short = "alertmanager mosquitto"

// patience has room for slow probes of charts on a loaded machine.
const patience = 4 * time.Minute

// TestApps runs each script in testdata on a box of its own. In addition to the commands of
// testscript and package script, scripts have
//
//	image NAME...              import images (see package images)
//	kubectl ARGS...            the built-in kubectl, as administrator
//	compose NAME               copy that directory to $MANIFESTS, and wait until its services are ready; from
//	                           then on, kubectl works in its namespace
//	survives REGEXP COMMAND... the command prints a match of REGEXP now, after the deletion of all
//	                           pods, after a restart and a crash of the server, and after a power
//	                           failure; each time, all pods get ready
//	restores REGEXP COMMAND... back up and restore the only volume while its pod runs; then the command prints a match
//	uninstall FILE...          delete the objects in the manifests, and all claims; nothing of the
//	                           pods and volumes may be left on the box
func TestApps(t *testing.T) {
	if err := host.Usable(); err != nil {
		t.Skip(err)
	}
	for _, file := range scripts(t) {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) {
			t.Parallel()
			b := &box{host.New(t, host.Config{ResolvConf: "search lan.example\n"})}
			b.start()
			commands := script.Commands()
			for name, command := range map[string]func(*testscript.TestScript, []string){
				"image": b.image, "compose": b.compose, "kubectl": b.kubectl, "survives": b.survives, "restores": b.restores, "uninstall": b.uninstall, "until": until,
			} {
				commands[name] = func(ts *testscript.TestScript, neg bool, args []string) {
					if neg || len(args) == 0 {
						ts.Fatalf("%s needs arguments, and cannot be negated", name)
					}
					command(ts, args)
				}
			}
			testscript.Run(t, testscript.Params{Files: []string{file}, Setup: b.setup, Cmds: commands})
		})
	}
}

// scripts returns the scripts of the applications in $SKIFF_APPS, which can be "all".
func scripts(t *testing.T) []string {
	t.Helper()
	selected := os.Getenv("SKIFF_APPS")
	switch selected {
	case "":
		selected = short
	case "all":
		selected = "*"
	}
	var files []string
	for name := range strings.FieldsSeq(selected) {
		found, err := filepath.Glob(filepath.Join("testdata", name+".txtar"))
		if err != nil || len(found) == 0 {
			t.Fatalf("there is no application %q in testdata: %v", name, err)
		}
		files = append(files, found...)
	}
	return files
}

// box is the host of one application. It has its own mounts.
type box struct{ *host.Host }

// start starts the server. The root directory is a shared mount, as systemd makes it, because
// node-exporter needs that.
func (b *box) start() {
	b.Run("mount", "--make-rshared", "/")
	b.Start("--backup-to", filepath.Join(b.Dir, "nas"), "--volume-backup-interval", "0")
}

// setup puts a kubectl, a skiff and a curl into the script's PATH that run on the box, so that all commands can use them.
func (b *box) setup(e *testscript.Env) error {
	bin := filepath.Join(b.Dir, "bin")
	curl, err := exec.LookPath("curl")
	err = errors.Join(err, os.MkdirAll(bin, 0o755))
	for name, command := range map[string]string{"skiff": b.Binary, "kubectl": b.Binary + " kubectl ${NAMESPACE:+-n $NAMESPACE}", "curl": curl + " -m 60"} {
		wrapper := fmt.Sprintf("#!/bin/sh\nHOME='%s/home' SKIFF_CONFIG='%s' exec nsenter --net=/run/netns/%s %s \"$@\"\n", b.Dir, b.ConfigFile, b.Name, command)
		err = errors.Join(err, os.WriteFile(filepath.Join(bin, name), []byte(wrapper), 0o755))
	}
	e.Setenv("PATH", bin+string(os.PathListSeparator)+e.Getenv("PATH"))
	e.Setenv("MANIFESTS", filepath.Join(b.DataDir, "manifests"))
	return err
}

func (b *box) compose(ts *testscript.TestScript, args []string) {
	ts.Check(ts.Exec("cp", "-a", args[0], ts.Getenv("MANIFESTS")))
	ts.Check(ts.Exec("skiff", "manifest", "list", "-o", "json"))
	if !strings.Contains(ts.ReadFile("stdout"), `"application"`) {
		ts.Fatalf("the application was not stored")
	}
	ts.Setenv("NAMESPACE", args[0])
	b.await(ts, []string{"^pod/", "kubectl", "get", "pods", "-o", "name"})
}

func (b *box) image(ts *testscript.TestScript, args []string) {
	for _, name := range args {
		archive, err := images.Build(name)
		ts.Check(err)
		b.Import(archive)
	}
}

func (b *box) kubectl(ts *testscript.TestScript, args []string) {
	ts.Check(ts.Exec("kubectl", args...))
}

func until(ts *testscript.TestScript, args []string) {
	if len(args) < 2 {
		ts.Fatalf("usage: until REGEXP COMMAND...")
	}
	script.Until(ts, patience, args[0], args[1:]...)
}

func (b *box) survives(ts *testscript.TestScript, args []string) {
	type event struct {
		name   string
		happen func()
	}
	events := []event{
		{"the installation", func() {}},
		{"the deletion of the pods", func() { b.kubectl(ts, []string{"delete", "pods", "--all", "--timeout=6m"}) }},
		{"a power failure", func() { b.PowerCut(); b.start() }},
	}
	if os.Getenv("SKIFF_APPS") != "" { // the end-to-end tests do this often enough
		events = append(events, event{"a restart of the server", func() { b.Stop(); b.start() }}, event{"a crash of the server", func() { b.Kill(); b.start() }})
	}
	for _, event := range events {
		started := time.Now()
		event.happen()
		b.await(ts, args)
		ts.Logf("ready %.1f s after %s", time.Since(started).Seconds(), event.name)
	}
}

func (b *box) restores(ts *testscript.TestScript, args []string) {
	claim := b.Kubectl("get", "pvc", "-o", "jsonpath={.items[0].metadata.name}")
	out := b.Skiff("volume", "backup", claim)
	if ts.Logf("%s", out); !strings.Contains(out, "(frozen)") && !strings.Contains(out, "(reflink)") {
		ts.Fatalf("the application was not frozen while it was writing")
	}
	b.Skiff("volume", "restore", claim)
	b.await(ts, args)
}

// await waits until the command prints a match and all workloads are ready.
func (b *box) await(ts *testscript.TestScript, args []string) {
	script.Until(ts, patience, args[0], args[1:]...)
	b.kubectl(ts, []string{"get", "deployments,statefulsets,daemonsets", "-o", "name"})
	for workload := range strings.FieldsSeq(ts.ReadFile("stdout")) {
		b.kubectl(ts, []string{"rollout", "status", workload, "--timeout=4m"})
	}
	script.Until(ts, patience, args[0], args[1:]...) // leaves its output to the script
}

func (b *box) uninstall(ts *testscript.TestScript, args []string) {
	for _, file := range args {
		b.kubectl(ts, []string{"delete", "--timeout=2m", "-f", file})
	}
	b.kubectl(ts, []string{"delete", "pods,persistentvolumeclaims", "--all", "--timeout=2m"})
	b.kubectl(ts, []string{"wait", "--for=delete", "pv", "--all", "--timeout=2m"})
	left := func() []string {
		volumes, err := filepath.Glob(filepath.Join(b.DataDir, "volumes", "*_*"))
		ts.Check(err)
		return slices.DeleteFunc(append(b.HeldByPods(), volumes...), func(item string) bool {
			// Empty directories of containers that a power failure has ended. containerd removes them at
			// its next start.
			return strings.Contains(item, "/io.containerd.runtime.v2.task/")
		})
	}
	for deadline := time.Now().Add(patience); len(left()) > 0; time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			ts.Fatalf("the application is deleted, but the box still has:\n%s", strings.Join(left(), "\n"))
		}
	}
}
