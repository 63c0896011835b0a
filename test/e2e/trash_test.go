package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skiff/server/volumeadmin"
	"skiff/test/e2e/host"
)

// diaryApp is a namespace with a claim of a class, and a pod that adds a line to a file in it at each start.
func diaryApp(namespace, class string) string {
	return fmt.Sprintf(`
apiVersion: v1
kind: Namespace
metadata: {name: %[1]s}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: %[1]s}
spec: {storageClassName: %[2]s, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: diary, namespace: %[1]s}
spec:
  selector: {matchLabels: {app: diary}}
  template:
    metadata: {labels: {app: diary}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - name: main
          image: %[3]s
          command: [sh, -c, "echo start >> /data/diary; exec probe serve"]
          volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
`, namespace, class, host.BoxImage)
}

// keeper is the administrator of a server with local volumes.
type keeper struct {
	*host.Host
	t *testing.T
}

func newKeeper(t *testing.T, flags ...string) keeper {
	k := keeper{host.New(t, host.Config{}), t}
	k.Start(flags...)
	k.ImportBox()
	return k
}

func (k keeper) apply(manifest string) {
	k.t.Helper()
	cmd := k.Command(k.t.Context(), "skiff", "kubectl", "apply", "-f", "-")
	cmd.Stdin = strings.NewReader(manifest)
	if out, err := cmd.CombinedOutput(); err != nil {
		k.t.Fatalf("kubectl apply: %v\n%s", err, out)
	}
}

// awaitDiary waits until the pod in a namespace sees this number of starts in its volume.
func (k keeper) awaitDiary(namespace string, starts int) {
	k.t.Helper()
	eventually(k.t, fmt.Sprint(starts, " starts in the diary of ", namespace), func() error {
		if r := k.Run("skiff", "kubectl", "-n", namespace, "exec", "deployment/diary", "--", "cat", "/data/diary"); strings.Count(r.Stdout, "start") != starts {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}

// awaitVolumes waits until `skiff volume list` has these states, and returns the volumes.
func (k keeper) awaitVolumes(states string, flags ...string) (list []volumeadmin.Volume) {
	k.t.Helper()
	eventually(k.t, fmt.Sprintf("volumes %q with %q", states, flags), func() error {
		list = nil
		if err := json.Unmarshal([]byte(k.Skiff(append([]string{"volume", "list", "-o", "json"}, flags...)...)), &list); err != nil {
			return err
		}
		var got []string
		for _, v := range list {
			got = append(got, string(v.State))
		}
		if strings.Join(got, " ") != states {
			return fmt.Errorf("%+v", list)
		}
		return nil
	})
	return list
}

// says waits until a command of skiff, whether it fails or not, prints a text.
func (k keeper) says(text string, args ...string) {
	k.t.Helper()
	eventually(k.t, fmt.Sprintf("%q from skiff %q", text, args), func() error {
		if r := k.Run("skiff", args...); !strings.Contains(r.Stdout+r.Stderr, text) {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}

// refuses checks that a command of skiff fails with a text.
func (k keeper) refuses(text string, args ...string) {
	k.t.Helper()
	if r := k.Run("skiff", args...); r.Code == 0 || !strings.Contains(r.Stderr, text) {
		k.t.Fatalf("skiff %q: %+v, want a failure with %q", args, r, text)
	}
}

func TestTrash(t *testing.T) {
	t.Parallel()
	k := newKeeper(t)
	for name, test := range map[string]func(k keeper, ns string){
		"namespace": func(k keeper, ns string) {
			k.Kubectl("-n", ns, "label", "pvc/data", "late=label")
			k.Kubectl("delete", "namespace", ns)
			k.awaitVolumes("Deleted", "--deleted", "-n", ns)
			k.says("skiff volume list --deleted", "status")
			k.Skiff("volume", "undelete", ns+"/data")
			k.Kubectl("-n", ns, "wait", "pvc/data", "--for=jsonpath={.metadata.labels.late}=label", "--timeout=0")
			k.apply(diaryApp(ns, "local"))
			k.awaitDiary(ns, 2)
		},
		"same-name": func(k keeper, ns string) {
			k.Kubectl("delete", "namespace", ns)
			old := k.awaitVolumes("Deleted", "--deleted", "-n", ns)[0]
			k.apply(diaryApp(ns, "local"))
			k.awaitDiary(ns, 1)
			k.says("PVC "+ns+"/data has a new volume", "status", "-o", "json")
			k.refuses(" "+ns+"/data", "volume", "undelete", "data") // suggested, among those of the other cases
			k.refuses("PVC "+ns+"/data exists, so nothing was changed", "volume", "undelete", ns+"/data")
			k.Skiff("volume", "undelete", ns+"/data", "--replace")
			k.awaitDiary(ns, 2)
			replaced := k.awaitVolumes("Deleted", "--deleted", "-n", ns)[0]
			k.refuses("run the command with "+replaced.Name, "volume", "undelete", ns+"/data", "--replace")
			if r := k.Run("skiff", "status", "-o", "json"); strings.Contains(r.Stdout, `"problem": "PVC `+ns+"/data") {
				k.t.Errorf("status after the undelete: %s", r.Stdout)
			}
			k.Skiff("volume", "undelete", replaced.Name, "--as", ns+"/other")
			if list := k.awaitVolumes("Bound Bound", "-n", ns); list[0].Name != old.Name || list[1].Claim != "other" {
				k.t.Errorf("volumes: %+v", list)
			}
		},
		"quota": func(k keeper, ns string) {
			k.Kubectl("delete", "namespace", ns)
			k.awaitVolumes("Deleted", "--deleted", "-n", ns)
			quota := func(claims string) {
				k.apply(`{apiVersion: v1, kind: ResourceQuota, metadata: {name: q, namespace: ` + ns + `}, spec: {hard: {persistentvolumeclaims: "` + claims + `"}}}`)
				k.Kubectl("-n", ns, "wait", "quota/q", "--for=jsonpath={.status.hard.persistentvolumeclaims}="+claims)
			}
			k.Kubectl("create", "namespace", ns)
			quota("0")
			k.refuses("would be refused, so nothing was changed", "volume", "undelete", ns+"/data")
			quota("1")
			k.apply(diaryApp(ns, "local"))
			k.awaitDiary(ns, 1)
			k.Skiff("volume", "undelete", ns+"/data", "--replace")
			k.awaitDiary(ns, 2)
		},
		"terminating": func(k keeper, ns string) {
			name := k.awaitVolumes("Bound", "-n", ns)[0].Name
			k.Kubectl("-n", ns, "delete", "pvc/data", "--wait=false")
			k.says("PVC "+ns+"/data has been deleted", "status", "-o", "json")
			k.says("skiff volume undelete "+name, "status", "-o", "json")
			k.Kubectl("patch", "pv", name, "-p", `{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}`)
			k.Kubectl("-n", ns, "delete", "pod", "--all")
			k.awaitVolumes("Released", "-n", ns)
			k.Skiff("volume", "undelete", name, "--replace")
			k.awaitDiary(ns, 2)
		},
		"purge": func(k keeper, ns string) {
			live := k.awaitVolumes("Bound", "-n", ns)[0]
			k.refuses("is not in the trash", "volume", "purge", live.Name, "--yes")
			k.refuses("is not orphaned", "volume", "delete", live.Name)
			k.Kubectl("patch", "pv", live.Name, "-p", `{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}`)
			k.Kubectl("delete", "namespace/"+ns, "pv/"+live.Name)
			k.awaitVolumes("Orphaned", "-n", ns)
			k.says("has data of PVC "+ns+"/data", "status", "-o", "json")
			k.Skiff("volume", "delete", live.Name)
			trashed := k.awaitVolumes("Deleted", "--deleted", "-n", ns)[0]
			k.refuses("pass --yes", "volume", "purge", "--all", "-n", ns)
			k.Skiff("volume", "purge", "--all", "-n", ns, "--yes")
			if _, err := os.Stat(trashed.Path); !os.IsNotExist(err) {
				k.t.Errorf("after the purge: %v", err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			k := keeper{k.Host, t}
			k.apply(diaryApp(name, "local"))
			k.awaitDiary(name, 1)
			test(k, name)
		})
	}
}

// TestClasses checks the classes and claims that differ from the default.
func TestClasses(t *testing.T) {
	t.Parallel()
	k := newKeeper(t)
	k.apply(`
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: retain}, provisioner: rancher.io/local-path, reclaimPolicy: Retain, volumeBindingMode: WaitForFirstConsumer}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: scratch}, provisioner: skiff.io/local, parameters: {trash: "false"}, volumeBindingMode: WaitForFirstConsumer}
---
apiVersion: v1
kind: Pod
metadata: {name: job}
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: main, image: ` + host.BoxImage + `, command: [sh, -c, "echo > /tmp/file; exec probe serve"], volumeMounts: [{name: tmp, mountPath: /tmp}]}]
  volumes: [{name: tmp, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}}}]
---` + diaryApp("k3s", "retain") + "---" + diaryApp("scratch", "scratch"))
	k.awaitDiary("k3s", 1)
	k.awaitDiary("scratch", 1)
	k.Kubectl("wait", "pod/job", "--for=condition=Ready", "--timeout=60s")
	k.Kubectl("delete", "pod/job", "namespace/k3s", "namespace/scratch")
	if left := k.awaitVolumes("Released"); left[0].Namespace != "k3s" {
		t.Errorf("left: %+v", left)
	}
	k.awaitVolumes("", "--deleted")
}

// TestVolumeDisk has the volumes on a small disk of their own.
func TestVolumeDisk(t *testing.T) {
	t.Parallel()
	k := keeper{host.New(t, host.Config{}), t}
	dir, disk := filepath.Join(k.DataDir, "volumes"), t.TempDir()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(os.MkdirAll(dir, 0o700))
	check(unix.Mount("tmpfs", disk, "tmpfs", 0, "size=16m"))
	t.Cleanup(func() { check(unix.Unmount(disk, unix.MNT_DETACH)) })
	check(unix.Mount(disk, dir, "", unix.MS_BIND, ""))
	t.Cleanup(func() {
		k.Run("skiff", "uninstall", "--yes", "--delete-data") // while the disk is there; the host checks what is left
		_ = unix.Unmount(dir, unix.MNT_DETACH)                // unless the test has failed without it
		check(os.Remove(dir))
	})
	k.Start()
	k.ImportBox()

	// A tenant deletes its claim again and again.
	for i := range 3 {
		k.apply(diaryApp("tenant", "local"))
		k.awaitDiary("tenant", 1)
		check(os.WriteFile(k.awaitVolumes("Bound")[0].Path+"/large", make([]byte, 3<<20), 0o600))
		k.Kubectl("-n", "tenant", "delete", "deployment/diary", "pvc/data")
		k.awaitVolumes(strings.TrimSpace(strings.Repeat("Deleted ", i+1)), "--deleted")
	}
	k.apply(diaryApp("tenant", "local") + "---" + diaryApp("shop", "local"))
	k.says("namespace tenant gets no new or larger volumes", "status")
	k.awaitDiary("shop", 1)
	k.Kubectl("delete", "namespace/tenant")

	// A volume can be deleted on a full disk, and status names the trash as the way to make room.
	if err := os.WriteFile(k.awaitVolumes("Bound")[0].Path+"/large", make([]byte, 16<<20), 0o600); err == nil {
		t.Fatal("the disk is not full")
	}
	k.Kubectl("delete", "namespace/shop")
	k.awaitVolumes("Deleted Deleted Deleted Deleted", "--deleted")
	k.says("make room with `skiff volume purge VOLUME`", "status", "-o", "json")
	k.Skiff("volume", "purge", "--all", "-n", "tenant", "--yes")

	// Nothing is written below the mount point while the disk is missing.
	k.Stop()
	check(unix.Unmount(dir, 0))
	k.Start()
	k.apply(diaryApp("new", "local"))
	k.says("not mounted", "kubectl", "-n", "new", "describe", "pvc/data")
	k.says("not mounted", "status")
	if below, err := os.ReadDir(dir); err != nil || len(below) > 0 {
		t.Errorf("below the mount point: %v, %v", below, err)
	}
	check(unix.Mount(disk, dir, "", unix.MS_BIND, ""))
	k.Skiff("volume", "undelete", "shop/data")
	k.apply(diaryApp("shop", "local"))
	k.awaitDiary("shop", 2)
	k.awaitDiary("new", 1)
	volumes := k.awaitVolumes("Bound Bound")
	k.Stop()

	// A share that is mounted in a volume stops --delete-data before it has erased anything.
	share := filepath.Join(volumes[0].Path, "share")
	check(os.Mkdir(share, 0o700))
	check(unix.Mount(t.TempDir(), share, "", unix.MS_BIND, ""))
	k.refuses("run `umount "+share+"` first", "uninstall", "--yes", "--delete-data")
	check(unix.Unmount(share, 0))
	k.says("deleted for good:\n  volume new/data: "+volumes[0].Path+"\n  volume shop/data", "uninstall", "--yes", "--delete-data")
}
