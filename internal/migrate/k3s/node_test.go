package k3s

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"skiff/internal/host/distribution"
)

func TestFind(t *testing.T) {
	const units = "etc/systemd/system/"
	server, agent := "ExecStart=/bin/k3s server --node-name a", "ExecStart=/bin/k3s agent --node-name a"
	several := map[string]string{units + "k3s.service": server, units + "k3s-b.service": server, "usr/lib/systemd/system/k3s-agent.service": agent}
	for name, c := range map[string]struct {
		files, more            map[string]string
		service, process, want string
	}{
		"nothing":           {want: "no service of k3s"},
		"started by hand":   {process: "k3s-server", want: "not as a service"},
		"another role":      {files: map[string]string{units + "k3s.service": server}, process: "k3s-agent", want: "not as a service"},
		"a helper's unit":   {files: map[string]string{units + "k3s-backup.service": "ExecStart=/bin/k3s etcd-snapshot save", units + "k3s.service": server}, want: "k3s 0 false"},
		"a masked unit":     {files: several, more: map[string]string{units + "k3s-agent.service": ""}, want: "several services of k3s (k3s-b, k3s)"},
		"by name":           {files: several, service: "k3s-b", process: "k3s-agent", want: "k3s-b 0 false"},
		"by a wrong name":   {files: several, service: "k3s-c", want: "has no service k3s-c"},
		"by role":           {files: several, process: "k3s-agent", want: "k3s-agent 7 false"},
		"by cgroup":         {files: several, more: map[string]string{"proc/7/cgroup": "0::/system.slice/k3s-b.service\n"}, process: "k3s-server", want: "k3s-b 7 false"},
		"the enabled one":   {files: several, more: map[string]string{units + "multi-user.target.wants/k3s.service": ""}, want: "k3s 0 true"},
		"OpenRC":            {files: map[string]string{"etc/init.d/k3s-b": "#!/sbin/openrc-run\ncommand=k3s command_args=server", "etc/runlevels/default/k3s-b": ""}, want: "k3s-b 0 true"},
		"a damaged file":    {files: several, more: map[string]string{"etc/rancher/k3s/config.yaml.d/a.yml": "a: [b"}, service: "k3s", want: "config.yaml.d/a.yml: yaml"},
		"a file with a URL": {files: map[string]string{units + "k3s.service": server + " -c https://a/b"}, want: "from a URL"},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			for _, files := range []map[string]string{c.files, c.more} {
				for path, content := range files {
					path = filepath.Join(root, path)
					if os.MkdirAll(filepath.Dir(path), 0o755) != nil || os.WriteFile(path, []byte(content), 0o644) != nil {
						t.Fatal("cannot write", path)
					}
				}
			}
			var running *distribution.Process
			if c.process != "" {
				running = &distribution.Process{Name: c.process, PID: "7"}
			}
			n, err := find(root, c.service, running)
			got := fmt.Sprint(err)
			if err == nil {
				got = fmt.Sprint(n.Service.Name, " ", n.PID, n.Service.Enabled)
			}
			if !strings.Contains(got, c.want) {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestCheckVersion(t *testing.T) {
	for version, want := range map[string]string{"v1.24.17+k3s1": "too old", "v1.25.0+k3s1": "<nil>", "v1.37.9-rc1+k3s2": "<nil>", "v1.99.0+k3s1": "newer Skiff", "dev": "not one of"} {
		if got := fmt.Sprint(CheckVersion(version)); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", version, got, want)
		}
	}
}

func TestWords(t *testing.T) {
	getenv := func(name string) string { return map[string]string{"A": "x y", "B": "$B<1"}[name] }
	for line, want := range map[string][]string{
		`a 'b c'"d" '' \' 'e\'`:     {"a", "b cd", "", "'", `e\`},
		`$A "${A}z" '$A' $B $C end`: {"x", "y", "x yz", "$A", "$B<1", "end"},
		"a \\\n b 2>&1 c":           {"a", "b"},
	} {
		if got := shellWords(line, getenv); !slices.Equal(got, want) {
			t.Errorf("%s: got %q", line, got)
		}
	}
}

func TestArguments(t *testing.T) {
	// k3s ignores all that follows "true".
	got := fmt.Sprint(parseArguments(keys(), strings.Fields("--debug server -i 1 --new --newer 2 --disable=a --disable b --docker true --rootless"), ""))
	if want := "[{debug [true] } {node-ip [1] } {new [true] } {newer [2] } {disable [a b] } {docker [true] }]"; got != want {
		t.Errorf("got %s", got)
	}
}
