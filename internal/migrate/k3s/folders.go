package k3s

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"skiff/internal/files/datadir"
	"skiff/internal/files/paths"
)

// maxFile is the limit of Skiff's folders for manifests and charts.
const maxFile = 16 << 20

func (n *Node) manifestsDir() string { return filepath.Join(n.DataDir, "server/manifests") }

// userFiles takes along what the user has put into k3s's folders.
func (p *Plan) userFiles() {
	if !p.node.Agent {
		p.manifests()
		p.charts()
	}
	p.staticPodFiles()
	p.imageArchives()
	p.seccompProfiles()
}

// walk returns the files below a folder that are not hidden, relative to it. Like k3s, it follows links to
// folders, but not the links to folders in those.
func (p *Plan) walk(dir string, follow bool) (names []string) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		p.errs = append(p.errs, err)
	}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		switch info, err := os.Stat(path); {
		case strings.HasPrefix(e.Name(), "."):
		case err != nil:
			p.skip(path, Lost, "it is a broken link")
		case info.Mode().IsRegular():
			names = append(names, e.Name())
		case info.IsDir() && (e.IsDir() || follow):
			for _, name := range p.walk(path, follow && e.IsDir()) {
				names = append(names, filepath.Join(e.Name(), name))
			}
		}
	}
	return names
}

// take adds a file of a folder. What lies outside of k3s's folders, such as a checkout, stays the original and
// gets a link, so that changes to it go on having their effect.
func (p *Plan) take(kind, dir, name, to string) {
	f := File{Kind: kind, From: filepath.Join(dir, name), To: filepath.Join(p.to.DataDir, to, name)}
	if target := paths.Resolve(f.From); !p.node.Removes(target) {
		f.Link = target
	}
	if info, err := os.Stat(f.From); err == nil && info.Size() > maxFile && kind != ImageFile {
		p.skip(f.From, Lost, "it is larger than 16 MiB; its objects come along, but split the file to manage them with it")
		return
	}
	p.add(f)
}

// isPackaged reports whether k3s writes a manifest at each start.
func isPackaged(name string) bool {
	return slices.Contains(strings.Fields(`ccm.yaml coredns.yaml local-storage.yaml rolebindings.yaml runtimes.yaml traefik.yaml
		metrics-server/aggregated-metrics-reader.yaml metrics-server/auth-delegator.yaml metrics-server/auth-reader.yaml metrics-server/metrics-apiservice.yaml
		metrics-server/metrics-server-deployment.yaml metrics-server/metrics-server-service.yaml metrics-server/resource-reader.yaml`), name)
}

func (p *Plan) manifests() {
	dir := p.node.manifestsDir()
	names := p.walk(dir, true)
	has := func(base string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return filepath.Base(name) == base })
	}
	for _, name := range names {
		base, path := filepath.Base(name), filepath.Join(dir, name)
		switch skipped, skips := strings.CutSuffix(name, ".skip"); {
		case isPackaged(skipped):
		case name == "gateway-api-crd.yaml" && bytes.Contains(p.read(path), []byte("/static/charts/gateway-api-crd")): // only new versions have it, so the name may be the user's
		case p.node.disablesManifest(skipped):
			p.skip(path, Needless, "k3s has it in `disable`")
		case slices.Contains([]string{"compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"}, base):
			p.skip(path, Lost, "Skiff would start it as an application, which k3s does not; copy it if you want that")
		case skips || has(base+".skip"):
			p.take(SkippedFile, dir, name, datadir.ManifestsDir)
		case hasExtension(name, ".yaml", ".yml", ".json"):
			p.take(ManifestFile, dir, name, datadir.ManifestsDir)
		case p.node.Removes(paths.Resolve(path)):
			p.skip(path, Lost, "it is not a manifest; k3s-uninstall.sh would delete it")
		}
	}
	for _, name := range names {
		if first, _, nested := strings.Cut(name, "/"); nested {
			p.linkFolder(filepath.Join(dir, first), filepath.Join(p.to.DataDir, datadir.ManifestsDir, first))
		}
	}
}

// linkFolder replaces the links to the files of a folder by one to the folder, so that new files have their effect too.
// That is not possible if Skiff must not see one of them.
func (p *Plan) linkFolder(from, to string) {
	if target := paths.Resolve(from); !p.node.Removes(target) && !slices.ContainsFunc(p.Skipped, func(l Line) bool { return paths.Within(l.What, from) }) {
		p.Files = slices.DeleteFunc(p.Files, func(f File) bool { return paths.Within(f.To, to) })
		p.add(File{Kind: ManifestFile, From: from, To: to, Link: target})
	}
}

// disablesManifest reports whether disable has a manifest's name without the extension, or one of its folders.
func (n *Node) disablesManifest(name string) bool {
	for dir := filepath.Dir(name); dir != "."; dir = filepath.Dir(dir) {
		if n.Settings.Disabled(dir) {
			return true
		}
	}
	return n.Settings.Disabled(strings.TrimSuffix(filepath.Base(name), filepath.Ext(name)))
}

// charts takes the files that HelmCharts name as https://%{KUBERNETES_API}%/static/NAME, which works in Skiff too.
// k3s's own come as well, because its Traefik stays where Skiff's proxy cannot replace it.
func (p *Plan) charts() {
	dir := filepath.Join(p.node.DataDir, "server/static")
	for _, name := range p.walk(dir, true) {
		p.take(ChartFile, dir, name, datadir.StaticDir)
	}
}

func (p *Plan) staticPodFiles() {
	dir := cmp.Or(p.node.Settings.argument(kubeletArg, "pod-manifest-path"), p.staticPods, filepath.Join(p.node.DataDir, "agent/pod-manifests"))
	var names []string
	if exists(dir) && !isDir(dir) {
		dir, names = filepath.Dir(dir), []string{filepath.Base(dir)}
	} else {
		names = slices.DeleteFunc(p.walk(dir, false), func(name string) bool { return strings.Contains(name, "/") })
	}
	for _, name := range names {
		p.take(StaticPodFile, dir, name, datadir.StaticPodsDir)
		path := filepath.Join(dir, name)
		if text := p.read(path); bytes.Contains(text, []byte(configDir)) || bytes.Contains(text, []byte(p.node.DataDir)) {
			p.skip(path, Lost, "the pod comes along, but uses files of k3s, which are no longer renewed and which k3s-uninstall.sh deletes; change it after the move")
		}
	}
}

func (p *Plan) imageArchives() {
	dir := filepath.Join(p.node.DataDir, "agent/images")
	for _, name := range p.walk(dir, false) {
		switch path := filepath.Join(dir, name); {
		case strings.HasPrefix(name, "k3s-airgap-images"):
		case hasExtension(name, ".txt"):
			p.skip(path, Lost, "Skiff does not pull lists of images; those that k3s has pulled come along")
		case strings.Contains(name, "/") || !hasExtension(name, ".tar", ".tar.gz", ".tgz", ".tar.zst", ".tzst", ".tar.bz2", ".tbz"):
			p.skip(path, Lost, "Skiff does not import this file; the images that k3s has imported from it come along")
		default:
			p.take(ImageFile, dir, name, "images")
		}
	}
}

// seccompProfiles takes those that pods name as Localhost. They go where an operator that has installed them updates them.
func (p *Plan) seccompProfiles() {
	dir := filepath.Join(p.node.KubeletDir(), "seccomp")
	for _, name := range p.walk(dir, true) {
		p.take(SeccompFile, dir, name, "kubelet/seccomp")
	}
}
