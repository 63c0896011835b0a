package registry

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/containerd/containerd/v2/core/remotes/docker/config"
	"github.com/containerd/errdefs"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/files/datadir"
)

// Names of the configuration in a directory of Files.
const (
	hostsDir = datadir.RegistriesDir
	yamlFile = datadir.RegistriesFile
)

// Files are directories that can contain registries/ and registries.yaml. Only the first one with
// either of them is used.
type Files []string

// On returns the files of a node. Those in its data directory replace the box's, for several instances on a box.
func On(dataDir string) Files { return Files{dataDir, "/etc/skiff"} }

// settings are what the files say at the moment.
type settings struct {
	// dir is the directory of the files, "" if there are none.
	dir string
	// yaml is the content of registries.yaml. It can be empty.
	yaml registriesYAML
}

// Check returns an error if a file is invalid. Images are not pulled until it is correct, because they would come
// from somewhere else than the file says.
func (f Files) Check() error {
	s, err := f.load()
	if err != nil || s.dir == "" {
		return err
	}
	dirs, err := os.ReadDir(filepath.Join(s.dir, hostsDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, dir := range dirs {
		if dir.Type().IsRegular() {
			continue // such as a README
		}
		err = errors.Join(err, checkHostsFile(filepath.Join(s.dir, hostsDir, dir.Name(), "hosts.toml")))
	}
	return err
}

func (f Files) load() (settings, error) {
	for _, dir := range f {
		text, err := os.ReadFile(filepath.Join(dir, yamlFile))
		if errors.Is(err, fs.ErrNotExist) {
			if info, err := os.Stat(filepath.Join(dir, hostsDir)); err != nil || !info.IsDir() {
				continue
			}
			return settings{dir: dir}, nil
		}
		s := settings{dir: dir}
		if err == nil {
			s.yaml, err = parseYAML(text)
		}
		if err != nil {
			return s, fmt.Errorf("read %s: %w", filepath.Join(dir, yamlFile), err)
		}
		return s, nil
	}
	return settings{}, nil
}

// hosts returns the servers for a registry, in the order in which they are tried. What is said about
// this registry comes before what is said about all, and a directory before registries.yaml.
func (s settings) hosts(registry string, auth *runtimeapi.AuthConfig, g *guard) ([]docker.RegistryHost, error) {
	options := config.HostOptions{UpdateClient: g.protect, Credentials: s.credentials(registry, auth)}
	dir, err := s.hostDir(registry)
	if err != nil {
		return nil, err
	}
	own := dir != "" && filepath.Base(dir) != "_default"
	if mirror, ok := s.yaml.find(registry, dir == ""); ok && !own {
		return g.allow(s.yamlHosts(registry, mirror, options))
	}
	if dir != "" {
		if err := checkHostsFile(filepath.Join(dir, "hosts.toml")); err != nil {
			return nil, err
		}
		options.HostDir = func(string) (string, error) { return dir, nil }
	}
	return g.allow(config.ConfigureHosts(context.Background(), options)(registry))
}

// hostDir returns the directory for a registry, which is _default if it has none of its own, or "".
func (s settings) hostDir(registry string) (string, error) {
	if s.dir == "" {
		return "", nil
	}
	dir, err := config.HostDirFromRoot(filepath.Join(s.dir, hostsDir))(registry)
	if errdefs.IsNotFound(err) {
		return "", nil
	}
	return dir, err
}
