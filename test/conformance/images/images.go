// Package images builds the container images that upstream's specs use, with upstream's names, so that
// nothing has to be pulled.
//
//	set, err := images.Build("bin/conformance") // what scripts/conformance has prepared
//	err = set.Write(archive)
//
// Most of them share one layer, a small Debian with the tools that the specs use, and only differ
// in their entry points.
package images

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	upstream "k8s.io/kubernetes/test/utils/image"
)

// The archives with the lowest layers of images, in the directory of programs.
const (
	debian  = "debian.tar"
	busybox = "busybox.tar"
	scratch = ""
)

// image is one of upstream's images.
type image struct {
	name  string
	base  string
	files []file
	// config is the image's configuration for containers.
	config v1.Config
}

const searchPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// nginxConf serves the same directory as upstream's image, because specs remove its index.
const nginxConf = `events {}
http {
	access_log /dev/stdout;
	server {
		listen 80;
		root /usr/share/nginx/html;
	}
}
`

// pause has the same program as Skiff's own pause image.
var pause = image{upstream.GetPauseImageName(), scratch, []file{program("pause", "pause")}, v1.Config{Entrypoint: []string{"/pause"}, User: "65535:65535"}}

// all returns the images for the specs, according to the Dockerfiles in upstream's test/images. The files served are
// those of a registry.
func all(served []file) []image {
	agnhost := []file{
		program("agnhost", "agnhost"), {to: "agnhost-2", link: "agnhost"},
		program("porter/localhost.crt", "localhost.crt"), program("porter/localhost.key", "localhost.key"),
	}
	webserver := func(picture string) []file {
		return append([]file{{to: picture, text: picture}, {to: "data.json", text: `{"image": "` + picture + `"}`}}, agnhost...)
	}
	// The spec for image volumes recognizes this file by the name of the distribution in upstream's image.
	release := file{to: "etc/os-release", text: `NAME="BusyBox in place of Alpine Linux"` + "\n"}
	nginx := []file{{to: "etc/nginx/nginx.conf", text: nginxConf}}
	consumer := []file{program("resource-consumer", "consumer"), {to: "consume-cpu/"}, program("consume-cpu", "consume-cpu/consume-cpu")}
	serve := v1.Config{Cmd: []string{"nginx", "-g", "daemon off;"}}
	is := upstream.GetE2EImage
	return []image{
		pause,
		{is(upstream.Agnhost), debian, slices.Concat(agnhost, served), v1.Config{Entrypoint: []string{"/agnhost"}, Cmd: []string{"pause"}}},
		{is(upstream.AgnhostPrev), debian, agnhost, v1.Config{Entrypoint: []string{"/agnhost"}, Cmd: []string{"pause"}}},
		{is(upstream.Kitten), busybox, append(webserver("kitten.jpg"), release), v1.Config{Entrypoint: []string{"/agnhost"}, Cmd: []string{"test-webserver"}}},
		{is(upstream.Nautilus), debian, webserver("nautilus.jpg"), v1.Config{Entrypoint: []string{"/agnhost"}, Cmd: []string{"test-webserver"}}},
		{is(upstream.APIServer), debian, []file{program("sample-apiserver", "sample-apiserver")}, v1.Config{Entrypoint: []string{"/sample-apiserver"}}},
		{is(upstream.Etcd), debian, []file{program("etcd", "usr/local/bin/etcd")}, v1.Config{Cmd: []string{"/usr/local/bin/etcd"}}},
		{is(upstream.Nginx), debian, nginx, serve},
		{is(upstream.NginxNew), debian, nginx, serve},
		{is(upstream.Nonewprivs), debian, []file{{from: "nonewprivs", to: "usr/local/bin/nnp", setuid: true}}, v1.Config{Cmd: []string{"nnp"}}},
		{is(upstream.NonRoot), debian, nil, v1.Config{User: "1234", Cmd: []string{"bash"}}},
		{is(upstream.GlibcDnsTesting), debian, nil, v1.Config{Cmd: []string{"bash"}}},
		{is(upstream.IpcUtils), debian, nil, v1.Config{Cmd: []string{"sh"}}},
		{is(upstream.ResourceConsumer), debian, consumer, v1.Config{Entrypoint: []string{"/consumer"}}},
	}
}

// csi returns the images in upstream's manifests for CSI drivers and device plugins: BusyBox, and those whose program has been
// built.
func csi(programs string) (images []image) {
	for _, c := range upstream.GetImageConfigs() {
		full := c.GetE2EImage()
		base, _, _ := strings.Cut(path.Base(full), ":")
		from := filepath.Join("csi", base)
		if base == "busybox" {
			images = append(images, image{full, busybox, nil, v1.Config{Cmd: []string{"sh"}}})
		} else if _, err := os.Stat(filepath.Join(programs, from)); err == nil {
			images = append(images, image{full, debian, []file{program(from, base)}, v1.Config{Entrypoint: []string{"/" + base}}})
		}
	}
	if _, err := os.Stat(filepath.Join(programs, devicePlugin)); err == nil {
		images = append(images, image{devicePluginImage, debian, []file{program(devicePlugin, devicePlugin)}, v1.Config{Entrypoint: []string{"/" + devicePlugin}}})
	}
	return images
}

// The specs for DRA run a device plugin as well. The name of its image is only in their manifest.
const (
	devicePlugin      = "sample-device-plugin"
	devicePluginImage = "registry.k8s.io/e2e-test-images/" + devicePlugin + ":1.8.0"
)

// Set contains images by their names.
type Set map[name.Tag]v1.Image

// Build returns all images. The directory contains the programs and the lowest layers.
func Build(programs string) (Set, error) {
	bases := map[string]v1.Layer{}
	for _, base := range []string{debian, busybox} {
		layer, err := tarball.LayerFromFile(filepath.Join(programs, base))
		if err != nil {
			return nil, fmt.Errorf("read a root file system: %w", err)
		}
		bases[base] = layer
	}
	small, err := pause.make(nil, programs)
	if err != nil {
		return nil, err
	}
	served, err := registry(small, "pause", "testing")
	if err != nil {
		return nil, err
	}
	made := Set{}
	for _, i := range append(all(served), csi(programs)...) {
		tag, err := name.NewTag(i.name)
		if err != nil {
			return nil, err
		}
		if made[tag], err = i.make(bases[i.base], programs); err != nil {
			return nil, fmt.Errorf("create image %s: %w", tag, err)
		}
	}
	return made, nil
}

// Write creates an archive of the images in the format of `docker save`.
func (s Set) Write(archive string) error { return tarball.MultiWriteToFile(archive, s) }

// make creates the image on top of a layer, which is nil for an image from scratch.
func (i image) make(base v1.Layer, programs string) (v1.Image, error) {
	var layers []v1.Layer
	if base != nil {
		layers = append(layers, base)
	}
	if len(i.files) > 0 {
		own, err := pack(i.files, programs)
		if err != nil {
			return nil, err
		}
		layers = append(layers, own)
	}
	img, err := mutate.AppendLayers(empty.Image, layers...)
	if err != nil {
		return nil, err
	}
	config, err := img.ConfigFile()
	if err != nil {
		return nil, err
	}
	config = config.DeepCopy()
	config.OS, config.Architecture, config.Config = "linux", runtime.GOARCH, i.config
	config.Config.Env = []string{searchPath}
	return mutate.ConfigFile(img, config)
}
