package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"skiff/test/e2e/host"
)

// wikiApp is an application with a claim, and a Secret that it needs.
func wikiApp(namespace string) string {
	return fmt.Sprintf(`
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Namespace, metadata: {name: %[1]s}}
- {apiVersion: v1, kind: Secret, metadata: {name: wiki, namespace: %[1]s}, stringData: {PASSWORD: swordfish}}
- {apiVersion: v1, kind: Service, metadata: {name: wiki, namespace: %[1]s}, spec: {type: NodePort, selector: {app: wiki}, ports: [{port: 80}]}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: data, namespace: %[1]s}
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 2Gi}}}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: wiki, namespace: %[1]s}
  spec:
    selector: {matchLabels: {app: wiki}}
    template:
      metadata: {labels: {app: wiki}}
      spec:
        volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
        containers:
        - name: main
          image: %[2]s
          command: [sh, -c, "trap exit TERM; sleep 10000 & wait"]
          workingDir: /data
          envFrom: [{secretRef: {name: wiki}}]
          volumeMounts: [{name: data, mountPath: /data}]
`, namespace, host.BoxImage)
}

// inWiki waits until a script in the pod of a wikiApp succeeds, and prints a text.
func (k keeper) inWiki(namespace, script, want string) {
	k.t.Helper()
	eventually(k.t, fmt.Sprintf("%q from %q in %s", want, script, namespace), func() error {
		if r := k.Run("skiff", "kubectl", "-n", namespace, "exec", "wiki-0", "--", "sh", "-ec", script); r.Code != 0 || strings.TrimSpace(r.Stdout) != want {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}

// applyOn starts an application on a node, without tying it to that.
func (k keeper) applyOn(node, namespace, manifest string) {
	k.t.Helper()
	k.Kubectl("cordon", "-l", "kubernetes.io/hostname!="+node)
	k.apply(manifest)
	k.awaitVolumes("Bound", "-n", namespace)
	k.Kubectl("uncordon", "-l", "kubernetes.io/hostname")
}

// prints checks that a command of skiff succeeds at once, and prints a text.
func (k keeper) prints(text string, args ...string) {
	k.t.Helper()
	if out := k.Skiff(args...); !strings.Contains(out, text) {
		k.t.Fatalf("skiff %q has printed %q, want %q", args, out, text)
	}
}

// TestWikiOutlivesItsNode loses the box that has the data, leads the cluster, and is the only one with backup-to.
func TestWikiOutlivesItsNode(t *testing.T) {
	t.Parallel()
	c := newBoxes(t, host.Config{})
	one, k := c.servers[0], keeper{c.servers[1], t}
	configure(t, one, "backup-to: node://three")
	c.start(t)
	for _, h := range c.servers {
		h.ImportBox()
	}
	k.applyOn("one", "wiki", wikiApp("wiki"))
	k.inWiki("wiki", "echo Welcome >home", "")
	k.prints("node://three", "volume", "backup", "wiki/data")
	k.inWiki("wiki", "echo Too late >draft", "")
	claim := k.Kubectl("-n", "wiki", "get", "pvc/data", "-o", "jsonpath={.metadata.uid}")

	one.PowerCut()
	k.says("skiff volume restore wiki/data", "status")
	k.prints("is on node two", "volume", "restore", "wiki/data")
	k.inWiki("wiki", "cat *", "Welcome")
	k.prints(claim, "kubectl", "-n", "wiki", "get", "pvc/data", "-o", "yaml")

	one.Start()
	trashed := k.awaitVolumes("Deleted", "--deleted")[0]
	if got := string(sure(os.ReadFile(trashed.Path + "/draft"))); got != "Too late\n" || trashed.Node != "one" {
		t.Errorf("the trash of node %s has %q", trashed.Node, got)
	}
}

func TestVolumeBackups(t *testing.T) {
	t.Parallel()
	target := t.TempDir()
	k := newKeeper(t, "--backup-to", target)
	k.apply(wikiApp("wiki"))
	k.inWiki("wiki", "echo first >page", "")
	k.refuses("has no backups", "volume", "restore", "wiki/data")
	k.prints("Backed up PVC wiki/data", "volume", "backup", "--all")
	first := k.awaitVolumes("Bound")[0].Data.Backup.Latest
	k.says("on the disk that they protect", "status")
	k.Kubectl("-n", "wiki", "wait", "pvc/data", "--for=condition=BackedUp")
	step := func(name string, do func(k keeper)) {
		if !t.Run(name, func(t *testing.T) { do(keeper{k.Host, t}) }) {
			t.FailNow()
		}
	}
	step("where Velero looks", func(k keeper) {
		found := sure(filepath.Glob(k.DataDir + "/pods/*/volumes/kubernetes.io~local-volume/" + first.Volume + "/page"))
		if len(found) != 1 || !errors.Is(os.Remove(found[0]), syscall.EROFS) {
			k.t.Errorf("got %q, want one file that cannot be deleted there", found)
		}
	})
	step("hooks", func(k keeper) {
		annotate := []string{"-n", "wiki", "annotate", "--overwrite", "pod/wiki-0"}
		k.Kubectl(append(annotate, `pre.hook.backup.velero.io/command=["sh","-c","touch locked; exit 3"]`, `post.hook.backup.velero.io/command=["rm","locked"]`)...)
		k.says("the pre hook of pod wiki-0 has failed: exit code 3", "volume", "backup", "wiki/data")
		k.inWiki("wiki", "echo second >page; ls", "page")
		k.Kubectl(append(annotate, `pre.hook.backup.velero.io/command=["touch","locked"]`)...)
		k.says("hooks+", "volume", "backup", "wiki/data")
		k.prints("locked", "volume", "files", "wiki/data")
	})
	step("files", func(k keeper) {
		k.prints("second", "volume", "restore", "wiki/data", "--file", "page")
		k.prints("first", "volume", "restore", "wiki/data", "--file", "/", "--backup", first.ID.Short())
		k.refuses(`no file "pgae"`, "volume", "restore", "wiki/data", "--file", "pgae")
		restic := exec.Command("restic", "--no-cache", "-r", filepath.Join(target, first.Repository), "dump", "latest", "/data/page")
		restic.Env = append(os.Environ(), "RESTIC_PASSWORD="+strings.TrimSpace(k.Skiff("backup", "passphrase")))
		if out, err := restic.Output(); string(out) != "second\n" {
			k.t.Errorf("restic: %q, %v", out, err)
		}
	})
	step("restore and undo", func(k keeper) {
		k.inWiki("wiki", "echo third >page", "")
		k.Skiff("volume", "restore", "wiki/data", "--backup", first.ID.Short())
		k.inWiki("wiki", "cat page", "first")
		k.Skiff("volume", "undelete", k.awaitVolumes("Deleted", "--deleted")[0].Name, "--as", "undone/data")
		k.apply(wikiApp("undone"))
		k.inWiki("undone", "cat page", "third")
		k.refuses("exists", "volume", "restore", "wiki/data", "--as", "undone/data")
		k.Kubectl("create", "namespace", "beside")
		k.Skiff("volume", "restore", "wiki/data", "--as", "beside/data")
		k.apply(wikiApp("beside"))
		k.inWiki("beside", "cat page", "second")
	})
	step("damage", func(k keeper) {
		k.inWiki("wiki", "head -c 100000 /dev/urandom >photo", "")
		k.Skiff("volume", "backup", "wiki/data")
		mustRun(k.t, "find", filepath.Join(target, first.Repository, "data"), "-size", "+90k", "-exec", "dd", "if=/dev/zero", "of={}", "count=1", "seek=9", "conv=notrunc", ";")
		k.refuses("damaged", "volume", "restore", "wiki/data")
		k.refuses("have been repaired", "volume", "backup", "wiki/data", "--verify")
		k.prints("intact", "volume", "backup", "wiki/data", "--verify")
	})
	step("namespace", func(k keeper) {
		k.Skiff("backup", "restore", "--namespace", "wiki", "--as", "staging")
		k.inWiki("staging", "echo $PASSWORD $(cat page)", "swordfish first")
		k.Kubectl("delete", "namespace", "wiki")
		k.Skiff("backup", "restore", "--namespace", "wiki")
		k.inWiki("wiki", "echo $PASSWORD $(cat page); echo fourth >page", "swordfish first")
		k.prints("keeps its data", "backup", "restore", "--namespace", "wiki")
		k.Skiff("volume", "backup", "wiki/data")
		k.prints("fourth", "volume", "restore", "wiki/data", "--file", "page")
		k.Skiff("volume", "backup", "staging/data")
		k.Kubectl("-n", "staging", "delete", "statefulset/wiki", "pvc/data")
		k.apply(wikiApp("staging"))
		k.says("Backed up", "volume", "backup", "staging/data")
		k.refuses("has had several volumes", "volume", "restore", "staging/data")
		k.refuses("may have been empty", "backup", "restore", "--namespace", "staging", "--replace")
		k.Skiff("volume", "forget", "wiki/data", "--backup", first.ID.Short(), "--yes")
		k.refuses("0 of the backups", "volume", "restore", "wiki/data", "--backup", first.ID.Short())
	})
	step("new hardware", func(k keeper) {
		fresh := keeper{host.New(k.t, host.Config{}), k.t}
		passphrase, moved := filepath.Join(fresh.Dir, "passphrase"), filepath.Join(fresh.Dir, "usb")
		write(k.t, passphrase, "not this one, at any rate")
		k.says("manifest.json", "backup", "images", "box")
		right := k.Skiff("backup", "passphrase")
		k.PowerCut()
		mustRun(k.t, "mv", target, moved)
		fresh.refuses("wrong passphrase", "backup", "restore", moved, "--backup-passphrase-file", passphrase)
		write(k.t, passphrase, right)
		fresh.Skiff("backup", "restore", moved, "--backup-passphrase-file", passphrase)
		fresh.Start()
		fresh.inWiki("wiki", "echo $PASSWORD $(cat page)", "swordfish fourth")
	})
}

// TestVolumeMoves takes a volume to an agent behind NAT, to another disk, and back by a snapshot.
func TestVolumeMoves(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	k := keeper{host.New(t, host.Config{Network: lan, NodeName: "home"}), t}
	shed := host.New(t, host.Config{Network: host.NewNetworkBehind(t, lan), NodeName: "shed"})
	ssd := filepath.Join(shed.Dir, "ssd")
	mustRun(t, "mkdir", ssd)
	k.Start("--backup-to", filepath.Join(k.Dir, "nas"))
	shed.StartAgent(k.Host, "--volume-dir", ssd)
	k.ImportBox()
	shed.ImportBox()
	k.applyOn("home", "wiki", wikiApp("wiki"))
	k.inWiki("wiki", "echo first >page", "")
	k.says("skiff volume move --to NODE wiki/data", "kubectl", "cordon", "home")
	k.refuses("add it to volume-dir", "volume", "move", "wiki/data", "--to", "shed", "--dir", "/etc")
	k.Skiff("volume", "move", "wiki/data", "--to", "shed")
	k.inWiki("wiki", "cat page", "first")
	k.refuses("cordoned", "volume", "move", "wiki/data", "--to", "home")
	k.prints(ssd, "volume", "move", "wiki/data", "--dir", ssd)
	k.inWiki("wiki", "cat page", "first")
	k.awaitVolumes("Deleted Deleted", "--deleted")
	k.Skiff("volume", "backup", "wiki/data")
	k.refuses("immutable", "kubectl", "patch", "pv", k.awaitVolumes("Bound")[0].Name, "-p", `{"spec":{"local":{"path":"/etc"}}}`)
	k.refuses("only for the cluster's servers", "kubectl", "get", "--raw", "/api/v1/nodes/shed/proxy/volumeData/files?area=backups&parent=/etc&name=passwd")

	k.apply(`{"apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot", "metadata": {"name": "monday", "namespace": "wiki"},
		"spec": {"source": {"persistentVolumeClaimName": "data"}}}`)
	k.Kubectl("-n", "wiki", "wait", "volumesnapshot/monday", "--for=jsonpath={.status.readyToUse}=true", "--timeout=1m")
	k.inWiki("wiki", "echo second >page", "")
	k.Kubectl("-n", "wiki", "delete", "statefulset/wiki", "pvc/data")
	k.Kubectl("uncordon", "home")
	k.applyOn("home", "wiki", strings.Replace(wikiApp("wiki"), "spec: {accessModes", "spec: {dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: monday}, accessModes", 1))
	k.inWiki("wiki", "cat page", "first")
	k.Kubectl("-n", "wiki", "delete", "volumesnapshot/monday")
	eventually(t, "no copies are left", func() error {
		if left := sure(filepath.Glob(ssd + "/.skiff-[rs][en][psa]*/*")); len(left) > 0 {
			return fmt.Errorf("%q", left)
		}
		return nil
	})
}
