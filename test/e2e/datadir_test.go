package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skiff/runtime/instance"
	"skiff/test/e2e/host"
)

// diary is a pod that notes each of its starts in a volume, and a Secret.
const diary = `
apiVersion: v1
kind: Secret
metadata: {name: diary}
stringData: {key: gold}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: diary}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: diary}
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - name: main
      image: ` + host.BoxImage + `
      command: [sh, -c, "echo start >> /data/log; exec probe serve"]
      volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: diary}}]
`

// startDiary starts a server with that pod.
func startDiary(t *testing.T, h *host.Host) {
	t.Helper()
	h.Start()
	h.ImportBox()
	file := filepath.Join(h.Dir, "diary.yaml")
	write(t, file, diary)
	h.Kubectl("apply", "-f", file)
	awaitDiary(t, h, 1)
}

// awaitDiary waits until the pod has started a number of times on the volume in the host's data directory.
func awaitDiary(t *testing.T, h *host.Host, starts int) {
	t.Helper()
	eventually(t, "the pod writes to its volume", func() error {
		if got := diaryIn(h.DataDir); got != starts {
			return fmt.Errorf("it has %d starts, not %d", got, starts)
		}
		return nil
	})
}

func diaryIn(dataDir string) (starts int) {
	files, _ := filepath.Glob(filepath.Join(dataDir, "volumes", "default_diary_*", "log"))
	for _, file := range files {
		text, _ := os.ReadFile(file)
		starts += strings.Count(string(text), "start")
	}
	return starts
}

func mustRun(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
}

// TestUninstallKeepsData uninstalls a server whose data directory is also the user's. A new installation takes the
// volume over, and restores the backup.
func TestUninstallKeepsData(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	var mine []string
	put := func(file string) {
		for _, folder := range []string{"photos", "images", "store", "bin/scripts", "pods/holiday", "containerd", "volumes/holiday", "backups"} {
			mine = append(mine, filepath.Join(directory(t, h, folder), file))
			write(t, mine[len(mine)-1], "mine")
		}
	}
	put("before.jpg")
	startDiary(t, h)
	put("after.jpg")
	saved := filepath.Join(h.Dir, "saved")
	h.Skiff("backup", "save", saved)

	out := h.Skiff("uninstall", "--yes")
	if !regexp.MustCompile(`(?m)^  volume default/diary: `+h.DataDir+`/volumes/default_diary_`).MatchString(out) || diaryIn(h.DataDir) != 1 {
		t.Fatalf("the volume is gone, or was not named:\n%s", out)
	}
	if err := h.Wait(); err != nil {
		t.Error(err)
	}

	h.Start()
	eventually(t, "the new installation offers the volume, and takes it over", func() error {
		if !strings.Contains(h.Log(), "skiff volume undelete --all-orphaned") {
			return errors.New("its log has no offer")
		}
		if r := h.Run("skiff", "volume", "undelete", "--all-orphaned"); r.Code != 0 {
			return errors.New(r.Stderr)
		}
		return nil
	})
	h.Kubectl("wait", "--for=jsonpath={.status.phase}=Bound", "pvc/diary", "--timeout=60s")

	h.Stop()
	h.Skiff("uninstall", "--yes")
	h.Skiff("backup", "restore", saved) // with one of the passphrases that were kept
	h.Start()
	h.ImportBox()
	if key := h.Kubectl("get", "secret", "diary", "-o", "go-template={{.data.key | base64decode}}"); key != "gold" {
		t.Errorf("the restored Secret has %q", key)
	}
	awaitDiary(t, h, 2)

	h.Stop()
	h.Skiff("uninstall", "--yes", "--delete-data")
	if diaryIn(h.DataDir) != 0 {
		t.Error("--delete-data has kept the volume")
	}
	for _, file := range mine {
		// The restore may have moved the store's folder aside.
		if moved, _ := filepath.Glob(strings.Replace(file, "/store/", "/replaced/*/store/", 1)); len(moved) == 1 {
			file = moved[0]
		}
		if err := os.Remove(file); err != nil {
			t.Error(err)
		}
		// The host checks that nothing else is left.
		for dir := filepath.Dir(file); dir != h.DataDir && os.Remove(dir) == nil; {
			dir = filepath.Dir(dir)
		}
	}
}

// TestMoveDataDir moves the data directory of a server that was only stopped, so that its pod still runs from the old place.
func TestMoveDataDir(t *testing.T) {
	t.Parallel()
	useNewPath := func(t *testing.T, h *host.Host, ssd string) {
		edit(t, h.ConfigFile, "data-dir: .*", "data-dir: "+ssd)
		h.DataDir = ssd
		t.Cleanup(func() { h.Skiff("uninstall", "--yes", "--delete-data") })
	}
	// Each way returns where the old copy can be seen, "" if it cannot.
	for name, move := range map[string]func(t *testing.T, h *host.Host, ssd string) string{
		"copy": func(t *testing.T, h *host.Host, ssd string) string {
			card := h.DataDir
			mustRun(t, "cp", "-a", card, ssd)
			useNewPath(t, h, ssd)
			return card
		},
		"copy and link": func(t *testing.T, h *host.Host, ssd string) string {
			mustRun(t, "cp", "-a", h.DataDir, ssd)
			mustRun(t, "mv", h.DataDir, h.DataDir+".old") // with its mounts: the host cannot be removed if they stay
			mustRun(t, "ln", "-s", ssd, h.DataDir)
			return ""
		},
		"copy and mount": func(t *testing.T, h *host.Host, ssd string) string {
			mustRun(t, "cp", "-a", h.DataDir, ssd)
			if err := unix.Mount(ssd, h.DataDir, "", unix.MS_BIND, ""); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() {
				h.Skiff("uninstall", "--yes", "--delete-data")
				mustRun(t, "umount", h.DataDir)
				h.Skiff("killall") // for the mounts that were hidden
			})
			return ""
		},
		"killall and move": func(t *testing.T, h *host.Host, ssd string) string {
			h.Skiff("killall")
			if left := strings.Join(h.Left(), "\n"); strings.Contains(left, "mount ") || strings.Contains(left, "cgroup ") || strings.Contains(left, "process ") {
				t.Fatalf("left after killall:\n%s", left)
			}
			mustRun(t, "cp", "-a", h.DataDir, ssd)
			mustRun(t, "rm", "-r", h.DataDir)
			useNewPath(t, h, ssd)
			return ""
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := host.New(t, host.Config{})
			startDiary(t, h)
			h.Stop()
			was := instance.Of(h.DataDir)
			card := move(t, h, filepath.Join(h.Dir, "ssd"))
			h.Start()
			awaitDiary(t, h, 2)
			h.Kubectl("wait", "--for=condition=Ready", "pod/diary", "--timeout=60s")
			if was != instance.Of(h.DataDir) {
				if state := strings.Join(h.State(), "\n"); strings.Contains(state, was.Bridge()) {
					t.Errorf("the network of the old place is still there:\n%s", state)
				}
				if left, _ := filepath.Glob("/sys/fs/cgroup/*" + was.CgroupParent()); len(left) > 0 {
					t.Errorf("containers of the old place: %q", left)
				}
			}
			h.Kubectl("delete", "pod", "diary", "--timeout=60s")
			h.Stop()
			if card == "" {
				return
			}
			refused(t, h.Run("skiff", "server", "--data-dir", card), 1, `^skiff: .*data-dir: .*/data is an old copy of .*/ssd: use --data-dir `)
			refused(t, h.Run("skiff", "uninstall", "--yes", "--data-dir", card), 2, `^skiff: uninstall: .*/data is only a copy of .*/ssd, `)
			_ = os.RemoveAll(was.RunDir()) // it has the reason for the refusal
			if got := diaryIn(card); got != 1 {
				t.Errorf("the old copy has %d starts", got)
			}
		})
	}
}

// TestDataDiskMissing starts a server without the disks that were mounted by hand for its data directory and its backups.
func TestDataDiskMissing(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	nas := filepath.Join(h.Dir, "nas")
	plug := func(point string) {
		mustRun(t, "mkdir", "-p", point, point+".disk")
		mustRun(t, "mount", "--bind", point+".disk", point)
	}
	unplug := func(point string) { mustRun(t, "umount", "--lazy", point) }
	wantEmpty := func(point string) {
		if entries, err := os.ReadDir(point); err != nil || len(entries) > 0 {
			t.Errorf("below the mount point %s: %v, %v", point, entries, err)
		}
	}
	plug(h.DataDir)
	plug(nas)
	t.Cleanup(func() { _ = unix.Unmount(nas, unix.MNT_DETACH) })
	flags := []string{"--disable-agent", "--backup-to", nas + "/backups"}
	h.Start(flags...)
	h.Kubectl("create", "configmap", "kept")
	h.Stop()

	unplug(h.DataDir)
	const missing = `the disk for .*/data is not mounted at .*/data: mount it or, if it is gone for good, remove .*/\.data\.skiff-disk`
	refused(t, h.Run("skiff", "server"), 1, `^skiff: .*data-dir: `+missing+`$`)
	refused(t, h.Run("skiff", "agent"), 1, `^skiff: .*data-dir: `+missing+`$`)
	refused(t, h.Run("skiff", "uninstall", "--yes"), 1, `^skiff: uninstall: `+missing+`; nothing was removed$`)
	if r := h.Run("skiff", "status"); r.Code == 0 || !strings.Contains(r.Stdout, "is not mounted") {
		t.Errorf("status: exit code %d\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	wantEmpty(h.DataDir)

	// The server runs without the disk of its backups.
	plug(h.DataDir)
	unplug(nas)
	h.Start(flags...)
	h.Kubectl("get", "configmap", "kept")
	refused(t, h.Run("skiff", "backup", "save", nas+"/now"), 1, `^skiff: backup save: the disk for .* is not mounted at .*/nas: `)
	eventually(t, "the server says why it makes no backups", func() error {
		if !strings.Contains(h.Log(), "is not mounted at "+nas) {
			return errors.New("its log does not")
		}
		return nil
	})
	wantEmpty(nas)
}
