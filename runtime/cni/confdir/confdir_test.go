package confdir

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skiff/runtime/cni"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newDirs returns directories with the built-in configuration, and the plugins "there" and "multus-shim".
func newDirs(t *testing.T) Dirs {
	t.Helper()
	root := t.TempDir()
	d := Dirs{Own: root + "/own", Shared: root + "/shared", Bin: []string{root + "/staged", root + "/bin"}}
	for _, dir := range append([]string{d.Shared}, d.Bin...) {
		must(t, os.Mkdir(dir, 0o755))
	}
	for _, plugin := range []string{"staged/" + cni.PluginType, "bin/there", "bin/multus-shim"} {
		must(t, os.WriteFile(filepath.Join(root, plugin), []byte(plugin), 0o755))
	}
	must(t, writeOwn(d, 1450))
	return d
}

func writeOwn(d Dirs, mtu int) error {
	_, err := cni.ConfigFor(d.Own, []netip.Prefix{netip.MustParsePrefix("10.42.3.0/24")}, mtu).Write(d.Own)
	return err
}

func TestChoose(t *testing.T) {
	const (
		good   = `{"cniVersion": "1.0.0", "name": "n", "plugins": [{"type": "there"}]}`
		multus = `{"cniVersion": "0.3.1", "name": "m", "type": "multus-shim", "clusterNetwork": "/host/etc/cni/net.d/10-skiff.conflist"}`
	)
	type files = map[string]string
	for name, tc := range map[string]struct {
		other, publish bool
		files          files
		want           string // the file and the ignored ones, or a part of the error
	}{
		"built in":              {want: "own/10-skiff.conflist []"},
		"replaced on this node": {files: files{"own/05-a.conflist": good}, want: "own/05-a.conflist []"},
		"broken after built in": {files: files{"own/20-a.conflist": "{", "own/05-readme.txt": "{"}, want: "own/10-skiff.conflist []"},
		"broken before":         {files: files{"own/05-a.conflist": "{\n"}, want: "own/05-a.conflist is invalid: fix or remove it (error parsing configuration list: unexpected end of JSON input)"},
		"beside another":        {files: files{"shared/05-a.conflist": good, "shared/87-podman.conflist": good}, want: "own/10-skiff.conflist [shared/05-a.conflist]"},
		"published":             {publish: true, files: files{"shared/05-a.conflist": good}, want: "shared/10-skiff.conflist [shared/05-a.conflist]"},
		"wrapped":               {publish: true, files: files{"shared/00-multus.conf": multus}, want: "shared/00-multus.conf []"},
		"no other yet":          {other: true, publish: true, files: files{"shared/87-podman.conflist": good}, want: "shared has no network configuration yet"},
		"two others":            {other: true, files: files{"shared/10-a.conflist": good, "shared/20-b.conflist": "{"}, want: "shared/10-a.conflist [shared/20-b.conflist]"},
		"other, wrapped":        {other: true, files: files{"shared/00-multus.conf": multus, "shared/10-a.conflist": good}, want: "shared/00-multus.conf []"},
		"broken single":         {other: true, files: files{"shared/a.conf": "[]"}, want: "a.conf is invalid: "},
		"without a type":        {other: true, files: files{"shared/a.json": `{"name": "n"}`}, want: "a.json is invalid: "},
		"without plugins":       {other: true, files: files{"shared/a.conflist": `{"name": "n", "plugins": []}`}, want: "a.conflist is invalid: "},
		"missing plugin":        {other: true, files: files{"shared/a.conflist": strings.Replace(good, "there", "gone", 1)}, want: `needs the plugin "gone", which is not in bin: install it there`},
		"missing IPAM plugin":   {other: true, files: files{"shared/a.conf": `{"name": "n", "type": "there", "ipam": {"type": "gone"}}`}, want: `needs the plugin "gone"`},
		"path as a plugin":      {other: true, files: files{"shared/a.conf": `{"name": "n", "type": "../bin/there"}`}, want: "a.conf needs the plugin"},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDirs(t)
			root := filepath.Dir(d.Own) + "/"
			for file, text := range tc.files {
				must(t, os.WriteFile(root+file, []byte(text), 0o644))
			}
			if tc.publish {
				must(t, d.Publish())
			}
			c, err := d.Choose(tc.other)
			got := fmt.Sprint(c.File, " ", c.Ignored)
			if err != nil {
				got = err.Error()
			}
			if got = strings.ReplaceAll(got, root, ""); !strings.Contains(got, tc.want) || strings.Contains(got, "\n") {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

// TestChainedPlugins checks that plugins stay in both files when the built-in one gets other settings.
func TestChainedPlugins(t *testing.T) {
	d := newDirs(t)
	chain := func(file, plugin string) {
		data, err := os.ReadFile(file)
		must(t, err)
		end := strings.LastIndex(string(data), "]")
		must(t, os.WriteFile(file, []byte(string(data[:end])+","+plugin+string(data[end:])), 0o600))
	}
	check := func(mtu int, types string) {
		t.Helper()
		must(t, writeOwn(d, mtu))
		if d.IsPublished() {
			must(t, d.Update())
		}
		c, err := d.Choose(false)
		if list := string(c.List); err != nil || fmt.Sprint(c.Types) != types || !strings.Contains(list, fmt.Sprint(`"mtu":`, mtu)) || strings.Count(list, `"bandwidth":true`) != 1 {
			t.Fatalf("%v: %s", err, list)
		}
	}
	chain(d.ownFile(), `{"type": "there", "capabilities": {"bandwidth": true}}`)
	check(1400, "[skiff-cni there]")
	must(t, d.Publish())
	chain(d.published(), `{"type": "multus-shim"}`)
	check(1300, "[skiff-cni there multus-shim]")

	second := newDirs(t)
	second.Shared = d.Shared
	if err := second.Publish(); err == nil {
		t.Error("a second node has replaced the configuration")
	}

	must(t, d.Withdraw())
	if left, _ := filepath.Glob(filepath.Dir(d.Own) + "/[bs][ih]*/*skiff*"); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
	check(1450, "[skiff-cni there]")
	chain(d.ownFile(), "typo")
	if writeOwn(d, 1450) == nil {
		t.Error("a typo has erased the chained plugin")
	}
	must(t, os.Truncate(d.ownFile(), 10))
	check(1450, "[skiff-cni]")
}

// TestEarlierRecord checks that an upgrade does not take Multus away from new pods, nor leave the copies behind.
func TestEarlierRecord(t *testing.T) {
	d := newDirs(t)
	must(t, d.Publish())
	plugin := filepath.Join(d.Bin[1], cni.PluginType)
	must(t, os.WriteFile(string(d.copies()), fmt.Appendf(nil, `{"Config": %q, "Plugin": %q}`, d.published(), plugin), 0o600))
	if !d.IsPublished() {
		t.Error("the configuration is not published")
	}
	must(t, d.Unpublish())
	for _, file := range []string{d.published(), plugin} {
		if _, err := os.Stat(file); err == nil {
			t.Errorf("%s is left", file)
		}
	}
}
