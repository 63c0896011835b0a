package external

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"skiff/runtime/cni"
)

// TestNetwork takes the directories of a runtime through a series of changes.
func TestNetwork(t *testing.T) {
	root := t.TempDir()
	at := func(name string) string { return filepath.Join(root, name) }
	const source, own, plugin, other = "data/cni/net.d/10-skiff.conflist", "etc/net.d/10-skiff.conflist", "opt/bin/skiff-cni", "etc/net.d/05-other.conflist"
	s := settings{confDir: at("etc/net.d"), binDirs: []string{at("opt/bin")}, needsLoopback: true}
	type files map[string]string // "" is a missing file
	for _, step := range []struct {
		name           string
		change, want   files
		other, failure string
	}{
		{"no addresses yet", files{"staged": "v1"}, files{own: "", plugin: ""}, "", ""},
		{"another network is there first", files{source: list("a"), other: "{}"}, files{own: "", plugin: ""}, other, ""},
		{"it is removed", files{other: ""}, files{own: list("a"), plugin: "v1"}, "", "needs the CNI plugin loopback"},
		{"loopback is installed", files{"opt/bin/loopback": "x"}, files{own: list("a")}, "", ""},
		{"an upgrade, and another MTU", files{source: list("b"), "staged": "v2"}, files{own: list("b"), plugin: "v2"}, "", ""},
		{"both are deleted", files{own: "", plugin: ""}, files{own: list("b"), plugin: "v2"}, "", ""},
		{"a second network", files{other: "{}"}, files{own: list("b")}, other, ""},
		{"Multus", files{other: `{"clusterNetwork": "/host/10-skiff.conflist"}`}, files{own: list("b")}, "", ""},
		{"Skiff's network is turned off", files{source: "", other: "{}"}, files{own: "", other: "{}"}, "", ""},
	} {
		for name, text := range step.change {
			err := os.RemoveAll(at(name))
			if text != "" {
				err = errors.Join(err, os.MkdirAll(filepath.Dir(at(name)), 0o755), os.WriteFile(at(name), []byte(text), 0o755))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		n := newNetwork(at("data"))
		n.stage = func() (string, error) { return at("staged"), nil }
		if err := n.sync(s, false); (err != nil) != (step.failure != "") || err != nil && !strings.Contains(err.Error(), step.failure) {
			t.Errorf("%s: %v, want %q", step.name, err, step.failure)
		}
		if got := strings.TrimPrefix(n.other, root+"/"); got != step.other {
			t.Errorf("%s: the other network is %q", step.name, got)
		}
		for name, want := range step.want {
			if got, _ := os.ReadFile(at(name)); string(got) != want {
				t.Errorf("%s: %s has %q, want %q", step.name, name, got, want)
			}
		}
	}
	if err := Remove(at("data")); err != nil {
		t.Fatal(err)
	}
	if left, _ := filepath.Glob(at("*/*/*")); !reflect.DeepEqual(left, []string{at("data/cni/net.d"), at(other), at("opt/bin/loopback")}) {
		t.Errorf("left: %q", left)
	}
}

func TestContainerdSettings(t *testing.T) {
	for config, want := range map[string]*settings{
		`{"cni": {"binDir": "/usr/lib/cni", "confDir": "/c"}, "containerd": {"defaultRuntimeName": "runc", "runtimes": {"runc": {"options": {"SystemdCgroup": true}}}}}`: {
			confDir: "/c", binDirs: []string{"/usr/lib/cni"}, needsLoopback: true, systemd: true,
		},
		`{"cni": {"binDir": "", "binDirs": ["/a", "/b"], "confDir": "/c", "useInternalLoopback": true}}`: {confDir: "/c", binDirs: []string{"/a", "/b"}},
		`{"sandboxImage": "of CRI-O"}`: nil,
		``:                             nil,
	} {
		if got, ok := containerdSettings(config); ok != (want != nil) || ok && !reflect.DeepEqual(got, *want) {
			t.Errorf("%s: %+v, %t", config, got, ok)
		}
	}
}

// list returns a configuration in the form in which it is written.
func list(name string) string {
	return "{\n  \"name\": \"" + name + "\",\n  \"plugins\": [\n    {\n      \"type\": \"" + cni.PluginType + "\"\n    }\n  ]\n}\n"
}
