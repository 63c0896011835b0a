package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/apk"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	"github.com/goreleaser/nfpm/v2/rpm"
)

// format is a package format.
type format struct {
	name     string
	packager nfpm.Packager
	// init is the init system whose services the package has, and whose scripts in
	// scripts/release/packages run when it is installed and removed.
	init string
	// remove is the command that removes the package; `skiff uninstall` names it.
	remove string
	// license is where the distributions expect the license.
	license string
}

var formats = []format{
	{"deb", deb.Default, "systemd", "apt-get remove skiff", "/usr/share/doc/skiff/copyright"},
	{"rpm", rpm.DefaultRPM, "systemd", "dnf remove skiff", "/usr/share/licenses/skiff/LICENSE"},
	{"apk", apk.Default, "openrc", "apk del skiff", "/usr/share/licenses/skiff/LICENSE"},
}

// services has the files, relative to scripts/, that define the services of each init system. Their names are
// places in the package.
var services = map[string][]file{
	"systemd": {
		{name: "/usr/lib/systemd/system/skiff.service", mode: 0o644, path: "systemd/skiff.service"},
		{name: "/usr/lib/systemd/system/skiff-agent.service", mode: 0o644, path: "systemd/skiff-agent.service"},
	},
	"openrc": {
		{name: "/etc/init.d/skiff", mode: 0o755, path: "openrc/skiff"},
		{name: "/etc/init.d/skiff-agent", mode: 0o755, path: "openrc/skiff"},
	},
}

// writePackages writes skiff-ARCH.deb, .rpm and .apk.
func (r *release) writePackages(arch string) error {
	for _, f := range formats {
		if err := r.writePackage(arch, f); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
	}
	return nil
}

func (r *release) writePackage(arch string, f format) error {
	contents, err := r.packageFiles(arch, f)
	if err != nil {
		return err
	}
	tmp, err := os.MkdirTemp("", "skiff-package.")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	info := r.packageInfo(arch)
	if f.name == "apk" {
		info.Version, info.Prerelease, info.VersionMetadata = r.alpineVersion(), "", ""
	}
	if info.Contents, err = r.stage(tmp, contents); err != nil {
		return err
	}
	if err := r.stageScripts(tmp, f, info); err != nil {
		return err
	}
	return writeFile(filepath.Join(r.dist, executable(arch)+"."+f.name), func(w io.Writer) error {
		return f.packager.Package(info, w)
	})
}

func (r *release) packageInfo(arch string) *nfpm.Info {
	if arch == "arm" {
		arch = "arm7"
	}
	info := &nfpm.Info{
		Name: "skiff", Arch: arch, Version: r.version, Release: "1", MTime: r.date,
		Section: "admin", Priority: "optional", License: "Apache-2.0", Homepage: strings.TrimSuffix(r.url, "/releases"),
		Maintainer: "The Skiff maintainers", Vendor: "Skiff",
		Description: "A Kubernetes cluster in one small executable\n" +
			"The store, API server, scheduler, controllers, kubelet, container runtime,\n" +
			"service proxy and DNS run in one process, which only needs a Linux kernel.",
	}
	info.Recommends = []string{"ca-certificates"} // to pull images
	info.RPM.BuildHost = "localhost"
	return nfpm.WithDefaults(info)
}

// alpineVersion returns the version in the form that apk accepts: 0.3.0, 0.3.0_rc1 or, for a commit
// without a tag, 0.3.0_git20270102.
func (r *release) alpineVersion() string {
	if published.MatchString(r.version) {
		return strings.NewReplacer("v", "", "-", "_", "rc.", "rc", "alpha.", "alpha", "beta.", "beta").Replace(r.version)
	}
	number, _, _ := strings.Cut(strings.TrimPrefix(r.version, "v"), "-")
	return number + "_git" + r.date.UTC().Format("20060102")
}

// packageFiles returns the files of a package, with their absolute names.
func (r *release) packageFiles(arch string, f format) ([]file, error) {
	licenses, err := r.licensesFile(arch, filepath.Join(filepath.Dir(f.license), licensesName))
	if err != nil {
		return nil, err
	}
	all := []file{
		{name: "/usr/bin/skiff", mode: 0o755, path: filepath.Join(r.dist, executable(arch))},
		{name: "/usr/share/skiff/package", mode: 0o644, data: []byte(f.remove + "\n")},
		{name: f.license, mode: 0o644, path: "LICENSE"},
		licenses,
		{name: "/usr/share/bash-completion/completions/skiff", mode: 0o644, path: "internal/cli/completion/bash"},
		{name: "/usr/share/zsh/site-functions/_skiff", mode: 0o644, path: "internal/cli/completion/zsh"},
		{name: "/usr/share/fish/vendor_completions.d/skiff.fish", mode: 0o644, path: "internal/cli/completion/fish"},
	}
	for _, service := range services[f.init] {
		text, err := os.ReadFile(filepath.Join(r.scripts, service.path))
		if err != nil {
			return nil, err
		}
		if !strings.Contains(string(text), "/usr/local/bin/skiff") {
			return nil, fmt.Errorf("%s does not start /usr/local/bin/skiff", service.path)
		}
		service.path, service.data = "", []byte(strings.ReplaceAll(string(text), "/usr/local/bin/", "/usr/bin/"))
		all = append(all, service)
	}
	return all, nil
}

// stage writes generated files to a temporary directory, because nfpm only packs files on disk.
func (r *release) stage(tmp string, all []file) (files.Contents, error) {
	var contents files.Contents
	for i, f := range all {
		if f.path == "" {
			f.path = filepath.Join(tmp, fmt.Sprint(i))
			if err := os.WriteFile(f.path, f.data, 0o600); err != nil {
				return nil, err
			}
		}
		contents = append(contents, &files.Content{
			Source: f.path, Destination: f.name, FileInfo: &files.ContentFileInfo{Mode: os.FileMode(f.mode), MTime: r.date},
		})
	}
	return contents, nil
}

// stageScripts copies the scripts that run when the package is installed and removed, because apk
// packages contain the times of these files.
func (r *release) stageScripts(tmp string, f format, info *nfpm.Info) error {
	for name, field := range map[string]*string{
		"postinstall": &info.Scripts.PostInstall, "preremove": &info.Scripts.PreRemove, "postremove": &info.Scripts.PostRemove,
		"postupgrade": &info.APK.Scripts.PostUpgrade,
	} {
		text, err := os.ReadFile(filepath.Join("scripts/release/packages", f.init, name))
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		*field = filepath.Join(tmp, name)
		err = errors.Join(err, os.WriteFile(*field, text, 0o600), os.Chtimes(*field, r.date, r.date))
		if err != nil {
			return err
		}
	}
	return nil
}
