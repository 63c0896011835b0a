package e2e

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"skiff/test/e2e/host"
)

// wayOut finds advice in an error.
var wayOut = regexp.MustCompile("`skiff |move it away|remove |restore |make it writable")

// TestDamagedFiles damages each file of a server's and an agent's data directory in each way, and boots. Skiff either has
// its identity, objects, images and pods, or says which file is damaged and what to do. SKIFF_DAMAGE selects the files.
func TestDamagedFiles(t *testing.T) {
	if os.Getenv("SKIFF_DAMAGE") == "" {
		t.Skip("run it with make test-long")
	}
	for name, how := range map[string]fileDamage{
		"truncated":  func(path string, size int64) error { return os.Truncate(path, size/2) },
		"zeroed":     func(path string, size int64) error { return errors.Join(os.Truncate(path, 0), os.Truncate(path, size)) },
		"removed":    func(path string, _ int64) error { return os.Remove(path) },
		"unwritable": func(path string, _ int64) error { return exec.Command("chattr", "+i", path).Run() },
	} {
		t.Run("server/"+name, func(t *testing.T) {
			t.Parallel()
			h := host.New(t, host.Config{DiskSize: 600 << 20})
			h.Start()
			h.Kubectl("create", "secret", "generic", "kept", "--from-literal=a=b")
			before := possessions(t, h)
			damageEach(t, h, how, h.Launch, func(string) error {
				if possessions(t, h) != before {
					return errors.New("the server has started with other keys or objects")
				}
				return nil
			})
		})
		t.Run("agent/"+name, func(t *testing.T) {
			t.Parallel()
			lan := host.NewNetwork(t)
			server, h := host.New(t, host.Config{Network: lan}), host.New(t, host.Config{Network: lan, NodeName: "agent", DiskSize: 600 << 20})
			server.Start("--disable-agent")
			h.StartAgent(server)
			h.ImportBox()
			write(t, server.Dir+"/app.yaml", appWithVolumes)
			server.Kubectl("apply", "-f", server.Dir+"/app.yaml")
			server.Kubectl("wait", "--for=condition=Ready", "pod/app", "--timeout=60s")
			server.Kubectl("exec", "app", "--", "sh", "-c", "echo -n data >/data/users-file")
			damageEach(t, h, how, h.RelaunchAgent, func(file string) error {
				if regexp.MustCompile("`skiff images import`.*" + host.BoxImage + ".*" + file).MatchString(h.Log()) {
					h.ImportBox()
				}
				return runsOrExplains(server, file)
			})
		})
	}
}

const appWithVolumes = `apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: ConfigMap, metadata: {name: app}, data: {key: config}}
- {apiVersion: v1, kind: Secret, metadata: {name: app}, stringData: {key: secret}}
- {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: app}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
- apiVersion: v1
  kind: Pod
  metadata: {name: app}
  spec:
    volumes: [{name: config, configMap: {name: app}}, {name: secret, secret: {secretName: app}}, {name: data, persistentVolumeClaim: {claimName: app}}]
    containers:
    - name: app
      image: ` + host.BoxImage + `
      command: [probe, serve]
      volumeMounts: [{name: config, mountPath: /config}, {name: secret, mountPath: /secret}, {name: data, mountPath: /data}]
`

// runsOrExplains waits until the pod of appWithVolumes has all its files, or an event explains the damage of a file.
func runsOrExplains(server *host.Host, file string) error {
	defer server.Kubectl("delete", "--raw", "/api/v1/namespaces/default/events")
	for begin := time.Now(); ; time.Sleep(500 * time.Millisecond) {
		r := server.Run("kubectl", "exec", "app", "--", "sh", "-c", "grep -q app /etc/hosts && cat /config/key /secret/key /data/users-file")
		if r.Stdout == "configsecretdata" {
			return nil
		}
		events := server.Kubectl("events", "--types=Warning")
		if slices.ContainsFunc(strings.Split(events, "\n"), func(line string) bool { return explains(line, filepath.Base(file)) }) {
			return nil
		}
		if time.Since(begin) > eventualTimeout/2 {
			return fmt.Errorf("the pod answers %q %s%s", r.Stdout, r.Stderr, events)
		}
	}
}

func explains(line, file string) bool {
	return strings.Contains(line, strings.TrimSuffix(file, "/journal.0")) && wayOut.MatchString(line)
}

type fileDamage func(path string, size int64) error

// damageEach boots a host once for each of its files, with that one damaged. check is called if Skiff starts.
func damageEach(t *testing.T, h *host.Host, damage fileDamage, launch func(flags ...string), check func(file string) error) {
	saved := filepath.Join(h.Dir, "saved")
	h.Stop()
	h.PowerCut()
	mustRun(t, "cp", "-a", h.DataDir, saved)
	for file, size := range ownFiles(t, saved) {
		if err := damage(filepath.Join(h.DataDir, file), size); err != nil {
			t.Fatal(file, err)
		}
		launch()
		if h.Outcome() != nil {
			log := strings.TrimSpace(h.Log())
			if last := log[strings.LastIndex(log, "\n")+1:]; !explains(last, file) {
				t.Errorf("%s: %s", file, last)
			}
		} else if err := check(file); err != nil {
			t.Errorf("%s: %v", file, err)
		}
		h.PowerCut()
		mustRun(t, "sh", "-c", `find "$0" -type f -exec chattr -i {} + && find "$0" -mindepth 1 -delete && cp -a "$1/." "$0"`, h.DataDir, saved)
	}
}

// possessions returns what a server must not lose or make anew.
func possessions(t *testing.T, h *host.Host) string {
	all := h.Run("kubectl", "get", "secret", "kept", "-o", "jsonpath={.data}").Stdout
	for _, pattern := range []string{"pki/*-ca.*", "pki/service-account.key", "pki/cluster.secret"} {
		paths, _ := filepath.Glob(filepath.Join(h.DataDir, pattern))
		for _, path := range paths {
			all += contentOfFile(t, path)
		}
	}
	return all
}

// ownFiles returns the sizes of the files in a data directory, without those of containers.
func ownFiles(t *testing.T, dir string) map[string]int64 {
	sizes, selected := map[string]int64{}, regexp.MustCompile(os.Getenv("SKIFF_DAMAGE"))
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if strings.HasPrefix(path, "containerd/") && strings.HasSuffix(path, "/snapshots") {
			return fs.SkipDir
		}
		if err != nil || !entry.Type().IsRegular() || !selected.MatchString(path) || entry.Name() == "users-file" {
			return err
		}
		info, err := entry.Info()
		if err == nil && info.Size() > 0 {
			sizes[path] = info.Size()
		}
		return err
	})
	if err != nil || len(sizes) == 0 {
		t.Fatalf("found %d files: %v", len(sizes), err)
	}
	t.Logf("%d files", len(sizes))
	return sizes
}
