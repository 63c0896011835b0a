package node

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"skiff/agent/kubelet/rootdir"
	"skiff/internal/files/datadir"
	"skiff/internal/host/wellknown"
	"skiff/runtime/containerd"
)

// MakeExternalDirs creates the directories outside of the data directory and /run that the node
// uses, and a missing /etc/hosts. It records those that did not exist, so that uninstall removes only
// them.
func MakeExternalDirs(dir *datadir.Dir, o Options) error {
	linkRootDir(dir)
	if err := mountWellKnown(dir); err != nil {
		slog.Warn("programs on this box may not find the pods' files at the usual paths", "err", err)
	}
	if o.ContainerRuntimeEndpoint != "" {
		return nil // the external runtime has its own
	}
	for flag, socket := range map[string]string{"containerd-socket": o.ContainerdSocket, "nri-socket": o.NRISocket} {
		if socket == "" {
			continue
		}
		if err := dir.MakeExternal(filepath.Dir(socket)); err != nil {
			return fmt.Errorf("%s: cannot create its directory, choose another path: %w", flag, err)
		}
	}
	if _, err := os.Stat(filepath.Dir(containerd.NetNSDir)); err != nil { // usually a link to /run
		_ = dir.MakeExternal(containerd.NetNSDir) // the runtime can do without
	}
	if err := dir.MakeHostsFile("/etc/hosts"); err != nil {
		return fmt.Errorf("create the hosts file, which pods need: %w", err)
	}
	return nil
}

// linkRootDir makes the kubelet's root directory available under its usual name, unless another kubelet has
// that. Pods find it without the link, but some CSI drivers run mount and similar commands on the node.
func linkRootDir(dir *datadir.Dir) {
	target := rootdir.In(dir.Path())
	err := os.MkdirAll(target, 0o755)
	if err == nil {
		err = dir.MakeExternalLink(rootdir.Path, target)
	}
	if err != nil {
		slog.Warn("cannot link the kubelet's directory, some CSI drivers may not work", "path", rootdir.Path, "err", err)
	}
}

// mountWellKnown mounts directories of the node at the paths where other programs look for them.
func mountWellKnown(dir *datadir.Dir) error {
	var errs []error
	for _, p := range wellknown.Paths {
		errs = append(errs, dir.MakeExternal(p.At))
	}
	return errors.Join(append(errs, wellknown.Mount(dir.Path()))...)
}
