package standin

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"

	"skiff/test/e2e/host"
	"skiff/test/image"
)

// Parts is the directory on a box with what the stand-in is made of. k3s-uninstall.sh leaves it alone,
// and it has untouched copies of that script (uninstall.sh) and of k3s-killall.sh (killall.sh).
const Parts = "/usr/libexec/k3s"

// AppImage is the image of applications: BusyBox, and the program in the directory pod. Like the
// packaged images, it is only in the content store of k3s, and no registry can be reached.
const AppImage = "registry.example/apps/app:v1"

var packagedImages = []string{
	"mirrored-pause:3.6", "mirrored-coredns-coredns:1.13.1", "mirrored-library-traefik:3.5.1", "mirrored-metrics-server:v0.8.0",
	"local-path-provisioner:v0.0.32", "klipper-helm:v0.9.10", "klipper-lb:v0.4.13",
}

// findPrograms prints the path of each of other people's programs, after its name.
const findPrograms = `set -e
found() { path=$(shift && "$@") && echo "$1 $path"; }
for name in kube-apiserver kube-controller-manager kube-scheduler; do found $name scripts/conda kubernetes-server 1.34 $name; done
for name in kubelet kube-proxy; do found $name scripts/conda kubernetes-node 1.34 $name; done
found kubectl scripts/conda kubernetes-client 1.34 kubectl
found helm scripts/conda kubernetes-helm 4.2.0 helm
found etcd scripts/etcd
found kine scripts/cached-binary test/migrate/kine . kine "-s -w"
dir=$(scripts/containerd trixie)
for name in containerd containerd-shim-runc-v2 ctr runc; do echo $name "$dir/$name"; done
for script in test/migrate/standin/files/*; do echo "${script##*/} $PWD/$script"; done`

// layer is what a box has in addition to the machine's files, by path.
type layer struct {
	links    map[string]string
	contents map[string][]byte
}

var getLayer = sync.OnceValues(func() (layer, error) {
	l := layer{links: map[string]string{}, contents: map[string][]byte{Parts + "/version": []byte("v1.34.3+k3s1\n")}}
	root, err := host.ProjectRoot()
	if err != nil {
		return l, err
	}
	cmd := exec.Command("sh", "-c", findPrograms)
	cmd.Dir, cmd.Stderr = root, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return l, fmt.Errorf("get the programs that k3s is made of: %w", err)
	}
	for line := range strings.Lines(string(out)) {
		name, path, _ := strings.Cut(strings.TrimSpace(line), " ")
		l.links[Parts+"/"+name] = path
	}
	if l.contents["/usr/local/bin/k3s"], err = host.BuildProgram("skiff/test/migrate/standin/k3s"); err != nil {
		return l, err
	}
	return l, l.addImages()
})

func (l layer) addImages() error {
	pod, err := host.BuildProgram("skiff/test/migrate/standin/pod")
	if err != nil {
		return err
	}
	box, err := host.BoxFiles()
	if err != nil {
		return err
	}
	program := []image.File{{Name: "pod", Mode: 0o755, Data: pod}}
	images := []image.Image{{Name: AppImage, Cmd: []string{"app"}, Files: slices.Concat(box, program)}}
	for _, name := range packagedImages {
		images = append(images, image.Image{Name: "docker.io/rancher/" + name, Env: []string{"IMAGE=" + name}, Files: program})
	}
	for i, img := range images {
		img.Arch, img.Entrypoint = runtime.GOARCH, []string{"/pod"}
		if l.contents[fmt.Sprintf("%s/images/%d.tar", Parts, i)], err = img.Archive(); err != nil {
			return err
		}
	}
	return nil
}

// write puts the layer into a directory, with the skiff under test.
func (l layer) write(dir, skiff string) error {
	errs := []error{os.MkdirAll(dir+Parts+"/images", 0o755), os.MkdirAll(dir+"/usr/local/bin", 0o755), link(skiff, dir+"/usr/local/bin/skiff")}
	for path, from := range l.links {
		errs = append(errs, link(from, dir+path))
	}
	for path, content := range l.contents {
		errs = append(errs, os.WriteFile(dir+path, content, 0o755))
	}
	return errors.Join(errs...)
}

// link makes a hard link, or else a copy.
func link(from, to string) error {
	from, err := filepath.EvalSymlinks(from)
	if err != nil || os.Link(from, to) == nil {
		return err
	}
	return exec.Command("cp", from, to).Run()
}
