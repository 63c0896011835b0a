package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skiff/test/e2e/host"
)

const notesCompose = `services:
  web:
    image: ` + host.BoxImage + `
    command: [sh, -c, "trap exit TERM; sleep 10000 & wait"]
    ports: ["${PORT}:80"]
    volumes: [./data:/data, ./data/logs:/logs]
`

// inNotes waits until a script in the container of notesCompose succeeds, and prints a text.
func (k keeper) inNotes(script, want string) {
	k.t.Helper()
	eventually(k.t, fmt.Sprintf("%q from %q", want, script), func() error {
		if r := k.Run("skiff", "kubectl", "-n", "notes", "exec", "deploy/web", "--", "sh", "-ec", script); r.Code != 0 || strings.TrimSpace(r.Stdout) != want {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}

// TestComposeFolder runs an application from the manifests folder, and tries to lose its data.
func TestComposeFolder(t *testing.T) {
	t.Parallel()
	target := t.TempDir()
	k := newKeeper(t, "--backup-to", target)
	folder := directory(t, k.Host, "manifests/notes")
	write(t, folder+"/.env", "PORT=8080")
	write(t, folder+"/compose.yaml", notesCompose)
	k.inNotes("echo first >/data/page; echo '"+strings.TrimSpace(shopManifest)+"' >/data/shop.yaml", "")
	k.refuses("is a Compose file", "kubectl", "apply", "-f", folder+"/compose.yaml")
	k.prints("${PORT}", "manifest", "export", "notes")

	t.Log("a port of the box is refused")
	var l net.Listener
	if err := k.Inside(func() (err error) { l, err = net.Listen("tcp", ":2222"); return err }); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	write(t, folder+"/.env", "PORT=2222")
	k.says("port 2222/tcp, which is taken by a program", "status")
	write(t, folder+"/.env", "PORT=8080")

	t.Log("pasted files are converted for those who may deploy them, and read nothing of the box")
	k.apply(`{apiVersion: v1, kind: Namespace, metadata: {name: ann}}`)
	k.Kubectl("-n", "ann", "create", "rolebinding", "ann", "--clusterrole=edit", "--user=ann")
	for _, c := range []struct{ namespace, service, want string }{
		{"ann", "", `"kind":"Deployment"`},
		{"default", "", "may not create"},
		{"ann", "ports: ['8080:80']", "taken by another application"},
		{"ann", "env_file: " + folder + "/.env", "not"},
	} {
		body := filepath.Join(k.Dir, "pasted.json")
		write(t, body, fmt.Sprintf(`{"namespace": %q, "files": {"compose.yaml": "services: {a: {image: a, %s}}"}}`, c.namespace, c.service))
		k.says(c.want, "kubectl", "--as=ann", "create", "--raw", "/skiff/v1/compose", "-f", body)
	}

	t.Log("a link that a container makes is not mounted")
	k.Kubectl("-n", "notes", "scale", "deploy/web", "--replicas=0")
	k.Kubectl("-n", "notes", "wait", "--for=delete", "pods", "--all")
	mustRun(t, "sh", "-ec", "cd "+folder+"/data; rmdir logs; ln -s .. logs")
	k.Kubectl("-n", "notes", "scale", "deploy/web", "--replicas=1")
	k.says("symbolic link that a container may have made", "kubectl", "-n", "notes", "get", "events")
	mustRun(t, "rm", folder+"/data/logs")

	t.Log("the data outlives the namespace")
	k.Kubectl("delete", "namespace", "notes")
	k.Skiff("manifest", "apply")
	k.inNotes("cat /data/page", "first")

	t.Log("it comes back on new hardware, from the backup of the volume and not from that of the cluster")
	k.says("Backed up PVC notes/compose-folder", "volume", "backup", "--all")
	k.says("manifest.json", "backup", "images", "box")
	fresh := keeper{host.New(t, host.Config{}), t}
	passphrase := filepath.Join(fresh.Dir, "passphrase")
	write(t, passphrase, k.Skiff("backup", "passphrase"))
	k.PowerCut()
	fresh.Skiff("backup", "restore", target, "--backup-passphrase-file", passphrase)
	if _, err := os.Stat(filepath.Join(fresh.DataDir, "manifests/notes")); err == nil {
		t.Error("the archive of the cluster has the application's folder")
	}
	fresh.Start()
	fresh.inNotes("cat /data/page", "first")
	fresh.says(`"problems": []`, "manifest", "list", "-o", "json")
	fresh.refuses("not found", "kubectl", "get", "configmap", "shop")
}

// TestComposeSharedTree runs an application in a tree that has a further disk, and to which another one writes.
func TestComposeSharedTree(t *testing.T) {
	t.Parallel()
	media := t.TempDir()
	mustRun(t, "sh", "-ec", `mount -t tmpfs --make-shared media $0; mkdir -p $0/films/disk; mount -t tmpfs disk $0/films/disk; echo reel >$0/films/disk/film`, media)
	t.Cleanup(func() { _ = unix.Unmount(media, unix.MNT_DETACH) })
	k := newKeeper(t)
	run := func(name, volumes string) {
		write(t, directory(t, k.Host, "manifests/"+name)+"/compose.yaml", fmt.Sprintf(
			`services: {web: {image: %q, command: [sh, -c, "trap exit TERM; sleep 10000 & wait"], volumes: [%s]}}`, host.BoxImage, volumes))
	}
	run("notes", media+":/media, "+media+"/films:/data") // the inner one is a subPath
	k.inNotes("cat /data/disk/film; ln -sfn /etc /data/planted", "reel")

	t.Log("the disk stays mounted when a pod ends")
	k.Kubectl("-n", "notes", "delete", "pods", "--all")
	k.Kubectl("-n", "notes", "delete", "pods", "--all")
	k.inNotes("cat /data/disk/film", "reel")

	t.Log("a link that one application has made is not mounted for another")
	for name, volume := range map[string]string{"writer": "ssl:/data", "reader": "ssl:/data:ro", "file": "passwd:/data"} {
		run(name, media+"/films/planted/"+volume)
		k.says("symbolic link that a container may have made", "kubectl", "-n", name, "get", "events")
	}

	t.Log("nor for a pod, through a subPath or a PersistentVolume")
	plain := directory(t, k.Host, "manifests") + "/plain.yaml"
	write(t, plain, fmt.Sprintf(`---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: static}, spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Mi}, hostPath: {path: /%[1]s}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: static}, spec: {storageClassName: "", accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: static}, spec: {volumes: [{name: v, persistentVolumeClaim: {claimName: static}}],
  containers: [{name: main, image: %[2]q, volumeMounts: [{name: v, mountPath: /v}]}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: above}, spec: {volumes: [{name: v, hostPath: {path: /}}],
  containers: [{name: main, image: %[2]q, volumeMounts: [{name: v, mountPath: /v, subPath: %[1]s}]}]}}`, media[1:]+"/films/planted", host.BoxImage))
	for _, name := range []string{"static", "above"} {
		k.says("symbolic link that a container may have made", "kubectl", "get", "events", "--field-selector", "involvedObject.name="+name)
	}

	t.Log("unless it stays in the tree")
	k.inNotes("mkdir -p /media/new; ln -sfn films/disk/film /media/latest; echo done", "done")
	run("player", media+"/latest:/film:ro, "+media+"/new:/new")
	inPlayer := []string{"kubectl", "-n", "player", "exec", "deploy/web", "--"}
	k.says("reel", append(inPlayer, "cat", "/film")...)

	t.Log("no deletion of the data directory reaches the tree")
	if all, err := os.ReadFile("/proc/self/mountinfo"); err != nil || regexp.MustCompile(`/pods/.* - tmpfs (media|disk) `).Match(all) {
		t.Errorf("it is mounted in a pod's directory: %v\n%s", err, all)
	}

	t.Log("a directory is replaced after its volume has been set up")
	k.inNotes("rmdir /media/new; ln -s /etc /media/new; echo done", "done")
	k.Kubectl(append(inPlayer[1:], "sh", "-c", "(sleep 1; kill 1) >/dev/null 2>&1 &")...)
	k.says("symbolic link that a container may have made", "kubectl", "-n", "player", "get", "events")
}
