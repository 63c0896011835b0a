package e2e

import (
	"bufio"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"skiff/test/e2e/host"
	"skiff/test/image"
)

// plantFiles fills a volume with what is easily lost.
func plantFiles(t *testing.T, dir string) {
	mustRun(t, "sh", "-ec", `cd "$0"; mkdir -p deep/er empty; head -c 3000000 /dev/urandom >deep/er/random; ln deep/er/random hard; ln -s /etc/passwd soft
		truncate -s 64M sparse; echo end >>sparse; echo odd >'line
break\'; mkfifo pipe; chown -Rh 999:70000 deep soft; chmod 2750 deep; chmod 4711 hard; touch -d 2001-02-03 hard deep`, dir)
	if err := unix.Setxattr(dir+"/hard", "user.rating", []byte("5\x00"), 0); err != nil {
		t.Fatal(err)
	}
}

// treeOf describes the files in a directory, with their checksums.
func treeOf(dir string) (lines string) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		info := sure(os.Lstat(path))
		st, rating := info.Sys().(*syscall.Stat_t), make([]byte, 8)
		_, _ = unix.Lgetxattr(path, "user.rating", rating)
		target, _ := os.Readlink(path)
		lines += fmt.Sprintf("%q %v %d:%d %d %d %q %s", path[len(dir):], info.Mode(), st.Uid, st.Gid, st.Nlink, info.ModTime().Unix(), rating, target)
		if info.Mode().IsRegular() {
			lines += fmt.Sprintf("%x sparse=%t", sha256.Sum256(sure(os.ReadFile(path))), st.Blocks*512 < st.Size/2)
		}
		lines += "\n"
		return err
	})
	return lines
}

func (k keeper) volumeDir(namespace, claim string) string {
	return k.Kubectl("get", "pv", k.Kubectl("-n", namespace, "get", "pvc", claim, "-o", "jsonpath={.spec.volumeName}"), "-o", "jsonpath={.spec.local.path}")
}

// has waits until kubectl get prints something.
func (k keeper) has(want, what, path string) {
	k.t.Helper()
	eventually(k.t, fmt.Sprintf("%q in %s of %s", want, path, what), func() error {
		if r := k.Run("kubectl", append(strings.Fields("get "+what), "-o", "jsonpath="+path)...); r.Code != 0 || r.Stdout != want {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}

// signalAt runs skiff, sends it a signal when it prints a text, and returns its output.
func (k keeper) signalAt(text string, signal os.Signal, args ...string) (out string) {
	k.t.Helper()
	cmd := k.Command(k.t.Context(), "skiff", args...)
	lines := bufio.NewScanner(sure(cmd.StdoutPipe()))
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		k.t.Fatal(err)
	}
	for lines.Scan() {
		if out += lines.Text() + "\n"; strings.Contains(lines.Text(), text) {
			_ = cmd.Process.Signal(signal)
		}
	}
	if err := cmd.Wait(); err == nil || !strings.Contains(out, text) {
		k.t.Fatalf("skiff %q: %v, want an end after %q\n%s", args, err, text, out)
	}
	return out
}

// follow runs commands of a guide in the host's directory, and checks that they print some texts.
func (k keeper) follow(script string, texts ...string) string {
	k.t.Helper()
	r := k.Run("sh", "-ec", fmt.Sprintf("cd %s; skiff() { %s \"$@\"; }\n%s", k.Dir, k.Binary, script))
	for _, text := range append(texts, "") {
		if r.Code != 0 || !strings.Contains(r.Stdout, text) {
			k.t.Fatalf("%s: exit code %d, want %q\n%s%s", script, r.Code, text, r.Stdout, r.Stderr)
		}
	}
	k.t.Logf("%s%s", script, r.Stdout)
	return r.Stdout
}

// gnuTar returns the files of this machine's tar.
func gnuTar() []image.File {
	files := []image.File{{Name: "bin/tar", Mode: 0o755, Data: sure(os.ReadFile("/usr/bin/tar"))}}
	for _, library := range regexp.MustCompile(`/\S+`).FindAllString(string(sure(exec.Command("ldd", "/usr/bin/tar").Output())), -1) {
		files = append(files, image.File{Name: library[1:], Mode: 0o755, Data: sure(os.ReadFile(library))})
	}
	// Debian's BusyBox has a shell that prefers its own tar.
	return append(files, image.File{Name: "bin/sh", Mode: 0o755, Data: sure(os.ReadFile("/bin/dash"))})
}

// TestImport follows the guide to --from-kubeconfig, with a second Skiff as the source.
func TestImport(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	old, k := keeper{host.New(t, host.Config{Network: lan, NodeName: "old"}), t}, keeper{host.New(t, host.Config{Network: lan}), t}
	k.Launch()
	old.Start()
	old.ImportBox()
	old.Import(host.WriteVariant(t, old.Dir, image.Image{Name: "docker.io/library/debian:13-slim", Files: gnuTar()}))
	old.apply(strings.ReplaceAll(string(sure(os.ReadFile("testdata/import-source.yaml"))), "IMAGE", host.BoxImage))
	k.AwaitReady()
	k.ImportBox()
	k.Kubectl("create", "service", "nodeport", "taken", "--tcp=80", "--node-port=30081")
	const running, names = "pods -n shop --field-selector=status.phase=Running", `{.items[*].status.containerStatuses[*].ready}`
	old.has("true true true true", running, names)
	old.has("1", "job setup -n shop", "{.status.succeeded}")
	old.apply(`{apiVersion: shop.example/v1, kind: Bucket, metadata: {name: photos, namespace: shop, finalizers: [shop.example/empty]}}`)
	old.Kubectl("-n", "shop", "patch", "bucket", "photos", "--subresource=status", "--type=merge", "-p", `{"status":{"id":"b-17"}}`)
	old.follow(fmt.Sprintf(`echo '{apiVersion: v1, kind: Secret, metadata: {name: key, namespace: shop, ownerReferences: [{apiVersion: shop.example/v1, kind: Bucket, name: photos, uid: "%s"}]},
		data: {a: YQ==}}' | skiff kubectl apply --server-side -f -`, old.Kubectl("-n", "shop", "get", "bucket", "photos", "-o", "jsonpath={.metadata.uid}")))
	plantFiles(t, old.volumeDir("shop", "files"))
	files := treeOf(old.volumeDir("shop", "files"))
	k.follow(fmt.Sprintf("sed s/%s/127.0.0.1/ %s >old.yaml", old.Addr, old.Kubeconfig)) // as k3s writes it
	move := func(more ...string) []string {
		return append([]string{"migrate", "k3s", "--from-kubeconfig", k.Dir + "/old.yaml", "--yes"}, more...)
	}
	guide := shellBlocks(t, "docs/getting-started/other-cluster.md")

	// Neither the report nor bad input changes anything.
	pods := old.Kubectl("get", "pods", "-n", "shop", "-o", "jsonpath={.items[*].metadata.uid}")
	k.refuses("put the other box's address there", move()...)
	k.follow(strings.ReplaceAll(guide[0][2], "ADDRESS", old.Addr.String()),
		"gives shop in the whole cluster to ServiceAccount shop/web\n", "cannot keep its node port 30081\n", "Storage class longhorn is created", "Nothing was changed")
	k.refuses("has no namespace shpo", move("-n", "shpo")...)
	k.refuses("cannot get the image", move("-n", "shop", "--copy-image", "Invalid")...)
	old.has(pods, "pods -n shop", "{.items[*].metadata.uid}")
	k.has("", "namespace shop --ignore-not-found", "{.metadata.name}")

	k.signalAt("Copying shop/files", os.Kill, move("-n", "shop")...)
	k.prints("is not complete", "migrate", "status")
	k.follow(guide[1][2], "data-db-0: has been copied", "The applications run here")
	old.has("", running, names)
	old.refuses("skiff-moved", "kubectl", "-n", "shop", "run", "again", "--image", host.BoxImage)
	if got := treeOf(k.volumeDir("shop", "files")); got != files {
		t.Errorf("the copy has\n%swant\n%s", got, files)
	}
	k.has("true true true true", "pods -n shop", names) // none of the Job
	k.prints("start\nstop\nstart\n", "kubectl", "-n", "shop", "exec", "db-0", "--", "cat", "/data/log")
	k.has("10.43.0.77 30080", "service web -n shop", "{.spec.clusterIP} {.spec.ports[0].nodePort}")
	k.has("1 false false", "job/setup cronjob/report -n shop", "{.items[0].status.succeeded} {.items[*].spec.suspend}")
	k.has("b-17", "bucket photos -n shop", "{.status.id}")
	k.has(k.Kubectl("-n", "shop", "get", "bucket", "photos", "-o", "jsonpath={.metadata.uid}"), "secret key -n shop", "{.metadata.ownerReferences[0].uid}")
	k.follow(`echo '{apiVersion: v1, kind: Secret, metadata: {name: key, namespace: shop}, data: {a: Yg==}}' | skiff kubectl apply --server-side -f -`)
	k.has("web", "clusterrolebinding shop", "{.subjects[*].name}")
	k.has("helm.sh/release.v1", "secret sh.helm.release.v1.shop.v1 -n shop", "{.type}")
	k.refuses("is complete", move("-n", "shop")...)

	written := k.volumeDir("shop", "data-db-0")
	k.follow(guide[2][2], "changed: secrets shop/key", "skiff volume undelete pvc-")
	k.has("", "all,pvc,secrets,buckets -n shop", "{.items[*].metadata.name}")
	old.has("true true true true", running, names)
	old.has("false", "cronjob report -n shop", "{.spec.suspend}")
	old.has("key sh.helm.release.v1.shop.v1", "secrets,quota -n shop", "{.items[*].metadata.name}")
	if got, log := treeOf(old.volumeDir("shop", "files")), string(sure(os.ReadFile(written+"/log"))); got != files || log != "start\nstop\nstart\nstop\n" {
		t.Errorf("the log here is %q; the source has\n%swant\n%s", log, got, files)
	}

	// BusyBox reads as the application's user. The application cannot start here, so the source gets it back.
	out := k.signalAt("Waiting for what was ready", os.Interrupt, move("-n", "vault", "--copy-image", host.BoxImage)...)
	if !strings.Contains(out, "Copied vault/keys: 1 files") || !strings.Contains(out, "was undone") {
		t.Errorf("the move has printed\n%s", out)
	}
	old.has("true", "pods -n vault", names)
	k.prints("no migration", "migrate", "status")
}
