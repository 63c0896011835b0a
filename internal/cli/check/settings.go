package check

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"strings"

	"skiff/agent/kubelet/localvolume"
	"skiff/runtime/containerd/registry"
)

// registries checks the files that say where images come from. They are read at each pull.
func (b Box) registries(context.Context) Result {
	err := registry.On(b.DataDir).Check()
	switch {
	case errors.Is(err, fs.ErrPermission):
		return warn("unknown", "run skiff check as root")
	case err != nil:
		return warn(firstLine(err), "correct the file: until then, images cannot be pulled")
	}
	return ok("their configuration is valid")
}

// volumeDirs checks that the disks for volumes are mounted.
func (b Box) volumeDirs(context.Context) Result {
	err := localvolume.CheckMounted(b.DataDir, b.VolumeDirs)
	switch {
	case errors.Is(err, fs.ErrPermission):
		return warn("unknown", "run skiff check as root")
	case err != nil:
		found, do, _ := strings.Cut(firstLine(err), ": ")
		return warn(found, do+"; until then, pods with volumes there do not start")
	}
	return ok("their disks are mounted")
}

func (b Box) reserved(context.Context) Result {
	if err := b.Reserved(); err != nil {
		found, do, _ := strings.Cut(err.Error(), "; ")
		return fail(found, cmp.Or(do, "correct the setting"))
	}
	return ok("within this box's capacity")
}

func firstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}
