package e2e

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"skiff/test/e2e/host"
)

// wayOut finds advice in an error.
var wayOut = regexp.MustCompile("`skiff |move it away|remove |restore ")

// TestDamagedFiles damages each file of a server's data directory in each way, and boots. The server either has its
// identity, objects and images, or stops with a line that names the file and the way out. SKIFF_DAMAGE selects the files.
func TestDamagedFiles(t *testing.T) {
	if os.Getenv("SKIFF_DAMAGE") == "" {
		t.Skip("run it with make test-long")
	}
	for name, damage := range map[string]func(path string, size int64) error{
		"truncated": func(path string, size int64) error { return os.Truncate(path, size/2) },
		"zeroed":    func(path string, size int64) error { return errors.Join(os.Truncate(path, 0), os.Truncate(path, size)) },
		"removed":   func(path string, _ int64) error { return os.Remove(path) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := host.New(t, host.Config{DiskSize: 600 << 20})
			h.Start()
			h.ImportBox()
			h.Kubectl("create", "secret", "generic", "kept", "--from-literal=a=b")
			before, saved := possessions(t, h), filepath.Join(h.Dir, "saved")
			h.Stop()
			h.PowerCut()
			mustRun(t, "cp", "-a", h.DataDir, saved)
			for file, size := range ownFiles(t, saved) {
				if err := damage(filepath.Join(h.DataDir, file), size); err != nil {
					t.Fatal(err)
				}
				h.Launch()
				if h.Outcome() != nil {
					log := strings.TrimSpace(h.Log())
					if last := log[strings.LastIndex(log, "\n")+1:]; !strings.Contains(last, strings.TrimSuffix(file, "/journal.0")) || !wayOut.MatchString(last) {
						t.Errorf("%s: %s", file, last)
					}
				} else if possessions(t, h) != before {
					t.Errorf("%s: the server has started with other keys, objects or images", file)
				}
				h.PowerCut()
				mustRun(t, "sh", "-c", `find "$0" -mindepth 1 ! -path "$0/logs*" -delete && cp -a "$1/." "$0"`, h.DataDir, saved)
			}
		})
	}
}

// possessions returns what a server must not lose or make anew.
func possessions(t *testing.T, h *host.Host) string {
	all := h.Run("kubectl", "get", "secret", "kept", "-o", "jsonpath={.data}").Stdout + h.Run("skiff", "images", "list").Stdout
	for _, pattern := range []string{"pki/*-ca.*", "pki/service-account.key", "pki/cluster.secret"} {
		paths, _ := filepath.Glob(filepath.Join(h.DataDir, pattern))
		for _, path := range paths {
			all += contentOfFile(t, path)
		}
	}
	return all
}

// ownFiles returns the sizes of the files in a data directory, without the content of images.
func ownFiles(t *testing.T, dir string) map[string]int64 {
	sizes, selected := map[string]int64{}, regexp.MustCompile(os.Getenv("SKIFF_DAMAGE"))
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if strings.HasPrefix(path, "containerd/") && (strings.HasSuffix(path, "/snapshots") || strings.HasSuffix(path, "/blobs")) {
			return fs.SkipDir
		}
		if err != nil || !entry.Type().IsRegular() || !selected.MatchString(path) {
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
