package systems

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"skiff/internal/release"
	"skiff/internal/release/releasetest"
	"skiff/test/e2e/host"
)

// TestUpgradeCommand runs `skiff upgrade` under each init system, with a build that fails and with one that works. The
// init system must notice neither: the service keeps its process. `make test-install` runs it.
func TestUpgradeCommand(t *testing.T) {
	if err := host.Usable(); err != nil {
		t.Skip(err)
	}
	for distribution := range strings.FieldsSeq(os.Getenv("SKIFF_DISTRIBUTIONS")) {
		t.Run(distribution, func(t *testing.T) {
			t.Parallel()
			s := New(t, Config{Distribution: distribution, Network: host.NewNetwork(t), Name: "one"})
			b := releasetest.NewBuild(t, s.Binary)
			put := func(name string, data []byte) string {
				if err := os.WriteFile(filepath.Join(s.Root, "root", name), data, 0o755); err != nil {
					t.Fatal(err)
				}
				return "/root/" + name
			}
			process := func() string { return strings.Fields(s.Run("cat", "/var/lib/skiff/lock"))[0] }
			s.Run(put("skiff", b.Executable(5)), "install")
			before, next := process(), release.Archive{Version: b.Version(6), Arch: runtime.GOARCH}

			// systemd would not restart a service after this exit code.
			broken := put("broken.tar.gz", releasetest.Archive(t, next, releasetest.Script(next.Version, "exit 2")))
			if out, err := s.Try("skiff", "upgrade", broken); err == nil || !strings.Contains(out, "it stays at "+b.Version(5)) {
				t.Fatalf("%v\n%s", err, out)
			}
			t.Log(s.Run("skiff", "upgrade", put("good.tar.gz", releasetest.Archive(t, next, b.Executable(6)))))
			if now, is := process(), s.Run("skiff", "version"); now != before || !strings.Contains(is, next.Version) {
				t.Errorf("process %s has become %s, and has:\n%s", before, now, is)
			}
			s.Run("sh", "-c", "[ ! -d /run/systemd/system ] || systemctl is-active skiff")
			s.Run("sh", "-c", "cd /root && skiff support s.tar.gz && tar -xzf s.tar.gz && grep -q 'trying another version' skiff-support/skiff.log")
			s.Run("skiff", "uninstall", "--yes", "--delete-data")
		})
	}
}
