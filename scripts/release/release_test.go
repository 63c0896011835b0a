package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"aead.dev/minisign"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/klauspost/compress/zstd"
)

func TestMain(m *testing.M) {
	// Like make release, in the root of the repository.
	if err := os.Chdir("../.."); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

// listOfLicenses has what the test's program and dashboard contain.
const listOfLicenses = `* @xterm/xterm 6.0.0 MIT (dashboard)
* glibc - LGPL-2.1-or-later (container-monitor, runc)
* golang.org/x/sys - BSD-3-Clause (skiff)
* golang.org/x/term - BSD-3-Clause,MIT (skiff)
* skiff/scripts/release - Apache-2.0 (skiff)
* std - BSD-3-Clause (skiff)
`

// licensesForArm is the text that each form of the release for arm must have.
const licensesForArm = listOfLicenses + "glibc 2.36-9+arm debian\n"

// newRelease returns a release for two architectures whose executables are all the same small
// program, as if they had just been built.
func newRelease(t *testing.T, key minisign.PrivateKey) *release {
	t.Helper()
	dir := t.TempDir()
	r := &release{
		version: "v0.3.0-rc.1", date: time.Date(2027, 1, 2, 3, 4, 5, 0, time.UTC), archs: []string{"amd64", "arm"},
		url: "https://skiff.example/releases", key: key,
		scripts: filepath.Join(dir, "scripts"), dist: filepath.Join(dir, "dist"), payload: filepath.Join(dir, "payload"), example: filepath.Join(dir, "example"),
		dashboard: filepath.Join(dir, "dashboard"),
		licenses:  filepath.Join(dir, "licenses.txt"), cSources: filepath.Join(dir, "c-sources"),
	}
	write(t, r.licenses, []byte(listOfLicenses))
	write(t, filepath.Join(r.cSources, "glibc_2.36.orig.tar.xz"), []byte("source"))
	write(t, filepath.Join(r.dashboard, "libraries.json"), []byte(`[{"name":"@xterm/xterm","version":"6.0.0"}]`))
	for name, text := range map[string]string{
		"install.sh":                  "#!/bin/sh\nVERSION='@VERSION@'\nKEY='@KEY@'\nSUMS='@SUMS@'\nRELEASES='@RELEASES@'\n",
		"systemd/skiff.service":       "ExecStart=/usr/local/bin/skiff server\n",
		"systemd/skiff-agent.service": "ExecStart=/usr/local/bin/skiff agent\n",
		"openrc/skiff":                "command=/usr/local/bin/skiff\n",
	} {
		write(t, filepath.Join(r.scripts, name), []byte(text))
	}
	program := buildProgram(t, dir, "CGO_ENABLED=0")
	write(t, filepath.Join(r.dist, sumsName), []byte("of make dist\n"))
	for _, arch := range r.archs {
		write(t, filepath.Join(r.dist, executable(arch)), program)
		write(t, filepath.Join(r.example, arch, "images.tar.gz"), []byte("images"))
		write(t, filepath.Join(r.payload, arch, "manifest.json"), []byte(`{"entries":[{"name":"runc","version":"1.5.2","stored":"runc.zst"},{"name":"container-monitor","stored":"c.zst"},{"name":"pause","stored":"c.zst"}]}`))
		write(t, filepath.Join(r.payload, arch, cLibrariesName), []byte("glibc 2.36-9+"+arch+" debian\n"))
		write(t, filepath.Join(r.payload, arch, "c.zst"), compress(t, []byte("not written in Go")))
		write(t, filepath.Join(r.payload, arch, "runc.zst"), compress(t, program))
	}
	return r
}

func compress(t *testing.T, data []byte) []byte {
	t.Helper()
	w, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	return w.EncodeAll(data, nil)
}

// buildProgram builds a program that is linked with a module.
func buildProgram(t *testing.T, dir, cgo string) []byte {
	t.Helper()
	path := filepath.Join(dir, "program")
	cmd := exec.Command("go", "build", "-C", "scripts/release", "-trimpath", "-buildvcs=false", "-ldflags", "-s -w", "-o", path, "./testdata/program")
	cmd.Env = append(os.Environ(), cgo)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	program, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return program
}

func write(t *testing.T, path string, data []byte) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, data, 0o755); err != nil {
		t.Fatal(err)
	}
}

func newKey(t *testing.T) minisign.PrivateKey {
	t.Helper()
	_, key, err := minisign.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// content returns all files of a directory by name.
func content(t *testing.T, dir string) map[string][]byte {
	t.Helper()
	all := map[string][]byte{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			all[path], err = os.ReadFile(filepath.Join(dir, path))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// untar returns the files of an archive by name, and checks their times and owners.
func untar(t *testing.T, r *release, archive io.Reader) map[string][]byte {
	t.Helper()
	all := map[string][]byte{}
	for reader := tar.NewReader(archive); ; {
		h, err := reader.Next()
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			t.Fatal(err)
		}
		if !h.ModTime.Equal(r.date) || h.Uid != 0 || h.Gid != 0 || h.Uname != "" {
			t.Errorf("%s has the time %s and the owner %d:%d %s", h.Name, h.ModTime, h.Uid, h.Gid, h.Uname)
		}
		if all[h.Name], err = io.ReadAll(reader); err != nil {
			t.Fatal(err)
		}
	}
}

// TestReproducible makes a release twice, in different directories, from executables with different
// times.
func TestReproducible(t *testing.T) {
	key := newKey(t)
	first := newRelease(t, key)
	if err := first.pack(); err != nil {
		t.Fatal(err)
	}
	second := newRelease(t, key)
	for _, arch := range second.archs {
		if err := os.Chtimes(filepath.Join(second.dist, executable(arch)), time.Unix(1, 0), time.Unix(1, 0)); err != nil {
			t.Fatal(err)
		}
	}
	if err := second.pack(); err != nil {
		t.Fatal(err)
	}
	a, b := content(t, first.dist), content(t, second.dist)
	if got, want := slices.Sorted(maps.Keys(b)), slices.Sorted(maps.Keys(a)); !slices.Equal(got, want) {
		t.Fatalf("files %q, want %q", got, want)
	}
	for path := range a {
		if !bytes.Equal(a[path], b[path]) {
			t.Errorf("%s differs", path)
		}
	}
}

// TestFiles checks what a release consists of.
func TestFiles(t *testing.T) {
	r := newRelease(t, newKey(t))
	if err := r.pack(); err != nil {
		t.Fatal(err)
	}
	dist := content(t, r.dist)
	want := []string{"SHA256SUMS", "SHA256SUMS.minisig", "install.sh", "skiff-c-sources.tar", "skiff-image.tar", "skiff.cdx.json"}
	for _, arch := range r.archs {
		for _, suffix := range []string{"", ".apk", ".deb", ".rpm", ".tar.gz", ".tar.gz.minisig"} {
			want = append(want, "skiff-"+arch+suffix)
		}
	}
	slices.Sort(want)
	if got := slices.Sorted(maps.Keys(dist)); !slices.Equal(got, want) {
		t.Errorf("files:\n%q, want\n%q", got, want)
	}
	checkSums(t, dist, "SHA256SUMS", "skiff-amd64.tar.gz", "skiff-arm.tar.gz")
	checkSigned(t, r, dist["SHA256SUMS"], dist["SHA256SUMS.minisig"])
	checkArchive(t, r, dist, "arm")
	if sources := untar(t, r, bytes.NewReader(dist[cSourcesName])); string(sources["glibc_2.36.orig.tar.xz"]) != "source" {
		t.Errorf("the sources of the C libraries are %q", sources)
	}
	// The published install.sh knows the archives.
	sum := sha256sum(t, "skiff-arm.tar.gz", dist["skiff-arm.tar.gz"])
	for _, want := range []string{"\nVERSION='v0.3.0-rc.1'\n", "\nRELEASES='https://skiff.example/releases'\n", "\nKEY='" + publicKey(r.key) + "'\n", sum} {
		if !bytes.Contains(dist["install.sh"], []byte(want)) {
			t.Errorf("install.sh does not have %q", want)
		}
	}
}

// TestScripts checks that make release can adapt the scripts in this repository.
func TestScripts(t *testing.T) {
	r := newRelease(t, newKey(t))
	r.scripts = "scripts"
	if _, err := r.installer(nil); err != nil {
		t.Error(err)
	}
	for _, f := range formats {
		if _, err := r.packageFiles("amd64", f); err != nil {
			t.Errorf("%s: %v", f.name, err)
		}
	}
}

func sha256sum(t *testing.T, name string, data []byte) string {
	t.Helper()
	sum, err := sumFiles([]file{{name: name, data: data}})
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(sum))
}

// checkSums checks that a list has the checksums of all files, except for some.
func checkSums(t *testing.T, files map[string][]byte, list string, except ...string) {
	t.Helper()
	var want []string
	for name, data := range files {
		if name != list && !strings.HasSuffix(name, ".minisig") && !strings.HasSuffix(name, "/") && !slices.Contains(except, name) {
			want = append(want, sha256sum(t, name, data))
		}
	}
	got := strings.Fields(string(files[list]))
	if all := strings.Fields(strings.Join(want, " ")); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(all))) {
		t.Errorf("%s:\n%s\nwant\n%s", list, files[list], strings.Join(want, "\n"))
	}
}

func checkSigned(t *testing.T, r *release, message, signature []byte) {
	t.Helper()
	if !minisign.Verify(r.key.Public().(minisign.PublicKey), message, signature) {
		t.Errorf("wrong signature:\n%s", signature)
	}
}

func checkArchive(t *testing.T, r *release, dist map[string][]byte, arch string) {
	t.Helper()
	archive := dist[r.archive(arch)]
	checkSigned(t, r, archive, dist[r.archive(arch)+".minisig"])
	unzipped, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		t.Fatal(err)
	}
	files := untar(t, r, unzipped)
	checkSums(t, files, "SHA256SUMS")
	checkSigned(t, r, files["SHA256SUMS"], files["SHA256SUMS.minisig"])
	if want := "\ntrusted comment: Skiff " + r.version + ", SHA256SUMS of skiff-" + arch + ".tar.gz\n"; !bytes.Contains(files["SHA256SUMS.minisig"], []byte(want)) {
		t.Errorf("the signature lacks %q, which upgrades read", want)
	}
	for _, name := range []string{"LICENSE", "example/images.tar.gz", "example/30-web.yaml"} {
		if len(files[name]) == 0 {
			t.Errorf("the archive has no %s", name)
		}
	}
	if got := string(files[licensesName]); got != licensesForArm {
		t.Errorf("the licenses in the archive are %q", got)
	}
	if sum := sha256sum(t, executable(arch), files[executable(arch)]); !bytes.Contains(files["install.sh"], []byte(sum)) {
		t.Error("install.sh in the archive does not know the executable")
	}
}

// TestMinisign verifies the signatures with the original program, which users have.
func TestMinisign(t *testing.T) {
	program, err := exec.LookPath("minisign")
	if err != nil {
		t.Skip("minisign is not installed; run scripts/deps")
	}
	r := newRelease(t, newKey(t))
	if err := r.writeArchive("arm"); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(r.dist, r.archive("arm"))
	out, err := exec.Command(program, "-V", "-P", publicKey(r.key), "-m", path).CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("Trusted comment: Skiff v0.3.0-rc.1, skiff-arm.tar.gz\n")) {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestDebianPackage reads a package with dpkg.
func TestDebianPackage(t *testing.T) {
	r := newRelease(t, newKey(t))
	if err := r.writePackages("arm"); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(r.dist, "skiff-arm.deb")
	out, err := exec.Command("dpkg-deb", "-f", path, "Package", "Version", "Architecture").CombinedOutput()
	if want := "Package: skiff\nVersion: 0.3.0~rc.1-1\nArchitecture: armhf\n"; err != nil || string(out) != want {
		t.Errorf("%v, got\n%s, want\n%s", err, out, want)
	}
	dir := t.TempDir()
	if out, err := exec.Command("dpkg-deb", "-R", path, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	files := content(t, dir)
	for name, want := range map[string]string{
		"usr/lib/systemd/system/skiff.service":       "ExecStart=/usr/bin/skiff server\n",
		"usr/lib/systemd/system/skiff-agent.service": "ExecStart=/usr/bin/skiff agent\n",
		"usr/share/skiff/package":                    "apt-get remove skiff\n",
		"usr/share/doc/skiff/copyright":              "Apache License",
		"usr/share/doc/skiff/THIRD-PARTY-LICENSES":   licensesForArm,
		"DEBIAN/postinst":                            "skiff install",
		"DEBIAN/prerm":                               "disable --now",
		"DEBIAN/postrm":                              "skiff uninstall",
	} {
		if !bytes.Contains(files[name], []byte(want)) {
			t.Errorf("%s does not have %q:\n%s", name, want, files[name])
		}
	}
	if info, err := os.Stat(filepath.Join(dir, "usr/bin/skiff")); err != nil || info.Mode() != 0o755 {
		t.Errorf("usr/bin/skiff: %v, %v", info, err)
	}
}

// TestImage reads the image like `docker load`, and like programs that support OCI layouts.
func TestImage(t *testing.T) {
	r := newRelease(t, newKey(t))
	if err := r.writeImage(); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(r.dist, imageArchive)
	tag, err := name.NewTag("skiff:v0.3.0-rc.1-arm")
	if err != nil {
		t.Fatal(err)
	}
	img, err := tarball.ImageFromPath(path, &tag)
	if err != nil {
		t.Fatal(err)
	}
	config, err := img.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	if config.Architecture != "arm" || config.Variant != "v7" || !slices.Equal(config.Config.Entrypoint, []string{"/usr/bin/skiff"}) {
		t.Errorf("configuration %+v", config)
	}
	layers := mutate.Extract(img)
	defer layers.Close()
	if got := string(untar(t, r, layers)["usr/share/licenses/skiff/"+licensesName]); got != licensesForArm {
		t.Errorf("the licenses in the image are %q", got)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	files := untar(t, r, f)
	var index struct {
		Manifests []struct {
			Digest      string
			Annotations map[string]string
			Platform    struct{ Architecture string }
		}
	}
	read := func(name string) {
		t.Helper()
		index.Manifests = nil
		if err := json.Unmarshal(files[name], &index); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	read("index.json")
	if len(index.Manifests) != 1 || index.Manifests[0].Annotations["io.containerd.image.name"] != "docker.io/library/skiff:v0.3.0-rc.1" {
		t.Fatalf("index.json: %s", files["index.json"])
	}
	read("blobs/" + strings.Replace(index.Manifests[0].Digest, ":", "/", 1))
	if len(index.Manifests) != 2 || index.Manifests[1].Platform.Architecture != "arm" {
		t.Errorf("the image has %+v", index.Manifests)
	}
}

// TestChannels checks the newest version of each channel.
func TestChannels(t *testing.T) {
	for tags, want := range map[string]string{
		"v0.9.0 v0.10.0 v0.10.0-rc.1 channels": "v0.10.0 v0.10.0",
		"v0.10.0-rc.10 v0.10.0-rc.9 v0.9.0":    "v0.9.0 v0.10.0-rc.10",
		"v0.1.0-alpha.1":                       " v0.1.0-alpha.1",
	} {
		dir := t.TempDir()
		cmd := exec.Command("scripts/release/channels", dir)
		cmd.Stdin = strings.NewReader(strings.ReplaceAll(tags, " ", "\n") + "\n")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		channels := content(t, dir)
		if got := strings.TrimSpace(string(channels["stable"])) + " " + strings.TrimSpace(string(channels["latest"])); got != want {
			t.Errorf("tags %s: stable and latest are %s, want %s", tags, got, want)
		}
	}
}

// TestSBOM checks that the executables inside of skiff are listed with what is linked into them.
func TestSBOM(t *testing.T) {
	r := newRelease(t, newKey(t))
	r.archs = []string{"amd64"}
	write(t, filepath.Join(r.payload, "amd64", "runc.zst"), compress(t, buildProgram(t, t.TempDir(), "CGO_ENABLED=1")))
	if err := r.writeSBOM(); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(r.dist, sbomName))
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(text), `"pkg:npm/%40xterm/xterm@6.0.0"`) {
		t.Error("the libraries of the dashboard are missing")
	}
	if !strings.Contains(string(text), `"expression": "BSD-3-Clause AND MIT"`) {
		t.Error("the licenses are missing")
	}
	var bom struct {
		Components []struct {
			Name, Version, PURL string
			Components          []struct{ Name, Version string }
		}
		Dependencies []struct {
			Ref       string
			DependsOn []string
		}
	}
	if err := json.Unmarshal(text, &bom); err != nil {
		t.Fatal(err)
	}
	if skiff := bom.Components[0]; skiff.Name != "skiff" || skiff.Version != r.version || fmt.Sprint(skiff.Components) != "[{runc 1.5.2} {container-monitor } {pause }]" {
		t.Errorf("the first component is %+v", skiff)
	}
	for _, d := range bom.Dependencies {
		linked := strings.Join(d.DependsOn, " ")
		switch d.Ref {
		case "skiff":
			if linked != "skiff-amd64" {
				t.Errorf("the release consists of %s", linked)
			}
		case "skiff-amd64":
			if !strings.Contains(linked, "pkg:golang/golang.org/x/term@v") || !strings.Contains(linked, "pkg:golang/std@1.") || !strings.Contains(linked, "skiff-amd64/runc") {
				t.Errorf("skiff depends on %s", linked)
			}
		case "skiff-amd64/runc", "skiff-amd64/container-monitor":
			if !strings.Contains(linked, "pkg:deb/debian/glibc@2.36-9%2Bamd64") {
				t.Errorf("runc depends on %s", linked)
			}
		}
	}
}

// TestUnlicensed checks that nothing is released whose license or source is unknown.
func TestUnlicensed(t *testing.T) {
	r := newRelease(t, newKey(t))
	write(t, r.licenses, []byte(strings.Replace(listOfLicenses, "xterm 6.0.0", "xterm 5.0.0", 1)))
	if err := r.writeSBOM(); err == nil || !strings.Contains(err.Error(), "@xterm/xterm 6.0.0 is linked, but") {
		t.Errorf("another version than in the list: %v", err)
	}
	write(t, filepath.Join(r.payload, "arm", cLibrariesName), []byte("glibc 2.36 upstream\n"))
	if err := r.downloadCSources(); err == nil || !strings.Contains(err.Error(), "its source is unknown") {
		t.Errorf("a C library without a package: %v", err)
	}
}

// TestCLibraries runs scripts/c-libraries as on Debian, and as where dpkg does not know the libraries.
func TestCLibraries(t *testing.T) {
	for _, program := range []string{"cc", "pkg-config"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed; run scripts/deps", program)
		}
	}
	failing := t.TempDir()
	write(t, filepath.Join(failing, "dpkg-query"), []byte("#!/bin/sh\nexit 127\n"))
	for prefix, want := range map[string]string{"": `^glibc 2\.\d+-\S+ (debian|ubuntu)\n`, failing + ":": `^glibc 2\.\d+ upstream\n`} {
		cmd := exec.Command("scripts/c-libraries")
		cmd.Env = append(os.Environ(), "PATH="+prefix+os.Getenv("PATH"))
		if out, err := cmd.CombinedOutput(); err != nil || !regexp.MustCompile(want).Match(out) {
			t.Errorf("%v, got %q, want %s", err, out, want)
		}
	}
}
