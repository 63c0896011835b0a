package ecosystem

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"skiff/test/boxes/machine"
	"skiff/test/e2e/host"
	"skiff/test/script"
)

// needsKernel has the scripts whose programs change the whole kernel, so that they need a virtual machine.
var needsKernel = map[string]bool{"cilium": true}

// runInMachine runs a script with an emulated machine in place of a box. Its commands are kubectl, tool, sources, until, and
//
//	image ...          as for a box, but before boot
//	boot [COMMAND...]  start the machine, with bin/skiff and images/ in /root; for the command, see machine.Model.Outside
//	machine SCRIPT     run a shell script on it, in /root
//	connect            make kubectl and tools administrators of the server that was installed on it
//
// Tools run outside of the machine, where they are much faster. $NODE_PORT leads to its port 30080. $DOCS is the directory docs.
func runInMachine(t *testing.T, file string) {
	root, err := host.ProjectRoot()
	if err != nil {
		t.Fatal(err)
	}
	v := &virtual{t: t, dir: t.TempDir(), skiff: cmp.Or(os.Getenv("SKIFF_BINARY"), root+"/bin/skiff"), files: map[string][]byte{}}
	commands := script.Commands()
	for name, command := range map[string]func(*testscript.TestScript, []string){
		"kubectl": kubectl, "tool": v.tool, "sources": link, "image": v.image, "boot": v.boot, "machine": v.run, "connect": v.connect,
		"until": func(ts *testscript.TestScript, args []string) {
			script.Until(ts, machine.Patience, args[0], args[1:]...)
		},
	} {
		commands[name] = func(ts *testscript.TestScript, neg bool, args []string) {
			if neg {
				ts.Fatalf("%s cannot be negated", name)
			}
			command(ts, args)
		}
	}
	testscript.Run(t, testscript.Params{Files: []string{file}, Cmds: commands, Setup: func(e *testscript.Env) error {
		e.Setenv("PATH", v.dir+string(os.PathListSeparator)+e.Getenv("PATH"))
		e.Setenv("HOME", v.dir)
		e.Setenv("KUBECONFIG", filepath.Join(v.dir, "kubeconfig"))
		e.Setenv("DOCS", filepath.Join(root, "docs"))
		return os.WriteFile(filepath.Join(v.dir, "kubectl"), fmt.Appendf(nil, "#!/bin/sh\nexec '%s' kubectl \"$@\"\n", v.skiff), 0o755)
	}})
}

// virtual is the machine of one script.
type virtual struct {
	*machine.Machine
	t          *testing.T
	dir, skiff string
	// files are for its disk.
	files map[string][]byte
}

func (v *virtual) tool(ts *testscript.TestScript, args []string) {
	for _, name := range args {
		path, err := build(name)
		ts.Check(err)
		ts.Check(os.Symlink(path, filepath.Join(v.dir, name)))
	}
}

func (v *virtual) image(ts *testscript.TestScript, args []string) {
	img, _ := describedImage(ts, args)
	archive, err := img.Archive()
	ts.Check(err)
	v.files[fmt.Sprintf("root/images/%d.tar", len(v.files))] = archive
}

func (v *virtual) boot(ts *testscript.TestScript, args []string) {
	v.files["root/bin/skiff"] = []byte(ts.ReadFile(v.skiff))
	of := machine.Model{Arch: runtime.GOARCH, Kernel: machine.NewestKernel, Options: "mitigations=off", Megabytes: 3072, CPUs: 2, Systemd: true}
	of.Outside = strings.Join(args, " ")
	v.Machine, v.files = machine.New(v.t, of, v.files), nil
	ts.Setenv("NODE_PORT", v.Ports[machine.NodePort])
	v.t.Cleanup(func() {
		if v.t.Failed() {
			logs, _ := v.Try("tail -n 40 /var/log/pods/*/*/*.log") // there may be none
			v.t.Log(logs)
		}
	})
}

func (v *virtual) run(ts *testscript.TestScript, args []string) {
	out, err := v.Try(strings.Join(args, " "))
	ts.Check(err)
	fmt.Fprint(ts.Stdout(), out)
}

func (v *virtual) connect(ts *testscript.TestScript, _ []string) {
	config, err := v.Try(fmt.Sprintf("sed 's,server: .*,server: https://%s,' /etc/skiff/kubeconfig.yaml", v.Ports[machine.APIPort]))
	ts.Check(err)
	ts.Check(os.WriteFile(ts.Getenv("KUBECONFIG"), []byte(config), 0o600))
}
