package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"skiff/test/e2e/host"
	"skiff/test/image"
)

// dockerd is Debian's Docker in the network of a host, with processes and mounts of its own.
type dockerd struct {
	keeper
	programs, dir string
	cmd           *exec.Cmd
}

func startDocker(k keeper) *dockerd {
	programs, err := exec.Command("../../scripts/docker").Output()
	if err != nil {
		k.t.Fatalf("scripts/docker: %v", err)
	}
	d := &dockerd{keeper: k, programs: strings.TrimSpace(string(programs)), dir: k.Dir + "/docker"}
	k.t.Cleanup(func() {
		d.kill()
		// Uninstalling Skiff checks that the host is as it was.
		k.Run("sh", "-c", `for f in ip ip6; do nft delete table $f filter; nft delete table $f nat; done
			ip -o link show type bridge | grep -Eo '(docker0|br-[0-9a-f]+)' | xargs -n1 ip link delete`)
		eventually(k.t, "no cgroups of Docker", func() error {
			return exec.Command("find", "/sys/fs/cgroup", "-ignore_readdir_race", "-maxdepth", "4", "-type", "d", "-path", "*/docker-"+k.Name+"*", "-delete").Run()
		})
	})
	d.start()
	return d
}

func (d *dockerd) start() {
	d.cmd = d.Command(context.Background(), "unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "--propagation", "slave", "sh", "-ec",
		`mount -t tmpfs run /run; mount -t tmpfs opt /opt; mkdir -p "$1"; echo '{}' >"$1/daemon.json"
		PATH=$0:$PATH dockerd --config-file "$1/daemon.json" --data-root "$1/root" --host "unix://$1/socket" --cgroup-parent "/docker-$2" >>"$1/log" 2>&1 & wait`,
		d.programs, d.dir, d.Name)
	if err := d.cmd.Start(); err != nil {
		d.t.Fatal(err)
	}
	eventually(d.t, "Docker", func() error {
		if d.Run(d.programs+"/docker", "--host", "unix://"+d.dir+"/socket", "info").Code != 0 {
			log, _ := os.ReadFile(d.dir + "/log")
			return errors.New(string(log))
		}
		return nil
	})
}

// kill ends Docker and its containers, like a power cut.
func (d *dockerd) kill() {
	_ = d.cmd.Process.Kill()
	_ = d.cmd.Wait()
}

func (d *dockerd) run(script string) string {
	d.t.Helper()
	return strings.TrimSpace(d.follow(fmt.Sprintf("export PATH=%s:$PATH DOCKER_HOST=unix://%s/socket DOCKER_BUILDKIT=0\n%s", d.programs, d.dir, script)))
}

// notesProject has a built image, a named volume, the VOLUME of an image, a bind mount, a published port and a profile.
const notesProject = `
services:
  web:
    build: .
    restart: always
    depends_on: {db: {condition: service_started, required: false}}
    ports: ["8080:80"]
    volumes: ["./log:/log", "files:/files"]
    command: [sh, -c, "trap 'echo stop web >>/log/all; exit' TERM; httpd -f -h /files & wait"]
  db:
    image: skiff.test/db:v1
    restart: unless-stopped
    profiles: [full]
    volumes: ["./log:/log"]
    command: [sh, -c, "trap 'echo stop db >>/log/all; exit' TERM; echo start >>/var/db/starts; httpd -f -h /var/db & wait"]
volumes:
  files:
`

// TestMigrateCompose follows the guide to `skiff migrate compose`, with a real Docker.
func TestMigrateCompose(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	k, laptop := keeper{host.New(t, host.Config{Network: lan}), t}, keeper{host.New(t, host.Config{Network: lan, NodeName: "laptop"}), t}
	k.Launch()
	d, dir := startDocker(k), k.Dir+"/srv/my-notes"
	mustRun(t, "mkdir", "-p", dir)
	if err := os.WriteFile(dir+"/compose.yaml", []byte(notesProject), 0o644); err != nil {
		t.Fatal(err)
	}
	d.run(fmt.Sprintf("docker load -qi %s; cd %s; printf 'FROM skiff.test/db:v1\nENV BUILT=yes' >Dockerfile; docker-compose -p notes --profile full up -d",
		host.WriteVariant(t, k.Dir, image.Image{Name: "skiff.test/db:v1", Volumes: []string{"/var/db"}}), dir))
	volume := d.run("docker volume inspect -f '{{.Mountpoint}}' notes_files")
	plantFiles(t, volume)
	mustRun(t, "sh", "-c", "echo Welcome >"+volume+"/index.html")
	files := treeOf(volume)
	const state = `docker inspect -f '{{.State.Running}} {{.HostConfig.RestartPolicy.Name}}' notes-web-1 notes-db-1 | xargs`
	expect := func(want string) {
		t.Helper()
		if got := d.run(state); got != want {
			t.Fatalf("Docker's containers are %q, want %q", got, want)
		}
	}
	serves := func() {
		t.Helper()
		eventually(t, "the page", func() error {
			if r := laptop.Run("curl", "-sm2", "http://"+k.Addr.String()+":8080"); r.Stdout != "Welcome\n" {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
	}
	k.AwaitReady()
	k.follow("iptables -P FORWARD DROP") // Docker only does that if it is the first to turn on forwarding
	serves()
	move := []string{"migrate", "compose", dir, "--docker-socket", d.dir + "/socket", "--yes"}
	guide := regexp.MustCompile("(?s)```sh docker\n(.*?)```").FindAllStringSubmatch(string(sure(os.ReadFile("../../docs/guides/compose.md"))), -1)

	k.refuses("cannot reach Docker", "migrate", "compose", dir, "--docker-socket", k.Dir+"/none")
	d.run("docker run -d --name other --network none -v notes_files:/files skiff.test/db:v1 sleep 1000")
	k.says("container other also has volume notes_files", move...)
	d.run("docker rm -f other")
	expect("true always true unless-stopped")

	k.signalAt("Copying the data of PVC", os.Kill, move...)
	k.follow(strings.ReplaceAll(guide[0][1], "/srv/notes", dir+" --docker-socket docker/socket"), "Continuing", "The project runs in Skiff")
	if got := treeOf(k.volumeDir("notes", "files")); got != files || treeOf(volume) != files {
		t.Errorf("the copy has\n%sand Docker\n%swant\n%s", got, treeOf(volume), files)
	}
	// Packets from the LAN and between pods pass Docker's rules.
	serves()
	k.prints("yes\nstop web\nstop db\nstart\nstart\n", "kubectl", "-n", "notes", "exec", "deployment/web", "--", "sh", "-c",
		`echo $BUILT; cat /log/all; echo new >/files/new; printf 'GET /starts HTTP/1.0\r\n\r\n' | nc $(nslookup -type=a db.notes.svc.cluster.local | awk '/^Address/ {a=$2} END {print a}') 80 | tail -2`)
	d.kill()
	d.start()
	expect("false no false no")
	if err := os.WriteFile(dir+"/compose.yaml", []byte(strings.Replace(notesProject, "restart: always", "restart: always\n    environment: [EDITED=yes]", 1)), 0o644); err != nil {
		t.Fatal(err)
	}
	k.says("EDITED=yes", "kubectl", "-n", "notes", "exec", "deployment/web", "--", "env")
	k.refuses("is complete", move...)

	written := k.volumeDir("notes", "files")
	k.follow(guide[1][1], "skiff volume undelete pvc-")
	k.has("", "pods -n notes", "{.items[*].metadata.name}")
	expect("true always true unless-stopped")
	serves()
	left, _ := filepath.Glob(dir + "/compose.skiff.yaml")
	if _, err := os.Stat(written + "/new"); err != nil || treeOf(volume) != files || left != nil {
		t.Errorf("what was written here: %v; left in the folder: %q; Docker has\n%swant\n%s", err, left, treeOf(volume), files)
	}

	// A second attempt works, and Ctrl-C goes back.
	if out := k.signalAt("Waiting for the services", os.Interrupt, move...); !strings.Contains(out, "was undone") {
		t.Errorf("the move has printed\n%s", out)
	}
	expect("true always true unless-stopped")
	k.has("compose-folder", "deployments,pods,pvc -n notes", "{.items[*].metadata.name}")
}
