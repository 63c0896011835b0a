package containerd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	client "github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/containerd/continuity/fs"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/files/copytree"
	"skiff/internal/protocol/containeroptions"
	"skiff/runtime/cni/resolver"
)

// applyOptions applies containeroptions.Runtime to a container that has not been started. The kubelet has checked them.
func (d *Daemon) applyOptions(ctx context.Context, id string, cfg *runtimeapi.ContainerConfig) error {
	text := cfg.GetAnnotations()[containeroptions.RuntimeAnnotation]
	if text == "" {
		return nil
	}
	var o containeroptions.Runtime
	if err := json.Unmarshal([]byte(text), &o); err != nil {
		return err
	}
	container, err := d.services.client.LoadContainer(ctx, id)
	if err != nil {
		return err
	}
	for _, m := range cfg.Mounts {
		if slices.Contains(o.Fill, m.ContainerPath) {
			if err := d.fill(ctx, container, m); err != nil {
				return fmt.Errorf("fill the volume at %s from the image: %w", m.ContainerPath, err)
			}
		}
	}
	if o.Fill = nil; o.IsZero() {
		return nil
	}
	spec, err := container.Spec(ctx)
	if err != nil {
		return err
	}
	changes := []oci.SpecOpts{withGroup(o.Group), oci.WithAppendAdditionalGroups(o.Groups...), withUlimits(o.Ulimits), withTmpfs(o.Tmpfs)}
	if o.Umask != nil {
		changes = append(changes, oci.WithUmask(*o.Umask))
	}
	if o.PidsLimit > 0 {
		changes = append(changes, oci.WithPidsLimit(o.PidsLimit))
	}
	return container.Update(ctx, client.UpdateContainerOpts(client.WithSpec(spec, changes...)))
}

// fill copies a directory of a container's image to the volume that is mounted there, if that is empty.
func (d *Daemon) fill(ctx context.Context, container client.Container, m *runtimeapi.Mount) error {
	if needed, err := copytree.NeedsFill(m.HostPath); err != nil || !needed {
		return err
	}
	info, err := container.Info(ctx, client.WithoutRefreshedMetadata)
	if err != nil {
		return err
	}
	layers, err := d.services.client.SnapshotService(info.Snapshotter).Mounts(ctx, info.SnapshotKey)
	if err != nil {
		return err
	}
	return mount.WithReadonlyTempMount(ctx, mount.RemoveIDMapOption(layers), func(root string) error {
		source, err := fs.RootPath(root, m.ContainerPath) // no process can change the links meanwhile
		if err != nil {
			return err
		}
		if info, err := os.Lstat(source); err != nil || !info.IsDir() {
			return nil //nolint:nilerr // the image has nothing for it
		}
		return copytree.Fill(ctx, source, m.HostPath)
	})
}

// withTmpfs replaces mounts of the pod's volumes in memory, which outlive the container, by its own of the same size.
func withTmpfs(paths []string) oci.SpecOpts {
	return func(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
		for i, m := range s.Mounts {
			if m.Type != "bind" || !slices.Contains(paths, m.Destination) {
				continue
			}
			var volume unix.Statfs_t
			if err := unix.Statfs(m.Source, &volume); err != nil {
				return fmt.Errorf("find the size of %s: %w", m.Destination, err)
			}
			size := fmt.Sprint("size=", volume.Blocks*uint64(volume.Bsize))
			s.Mounts[i] = specs.Mount{Destination: m.Destination, Type: "tmpfs", Source: "tmpfs", Options: []string{"nosuid", "nodev", "mode=1777", size}}
		}
		return nil
	}
}

// addResolver lets a pod in a network reach its DNS server at Docker's address. Most work without, so a failure is only logged.
func (d *Daemon) addResolver(ctx context.Context, id string, cfg *runtimeapi.PodSandboxConfig) {
	if !containeroptions.InNetwork(cfg.GetLabels()) || cfg.GetLinux().GetSecurityContext().GetNamespaceOptions().GetNetwork() == runtimeapi.NamespaceMode_NODE {
		return
	}
	for _, text := range cfg.GetDnsConfig().GetServers() {
		if server, _ := netip.ParseAddr(text); server.Is4() {
			netns, err := d.netNSOf(ctx, id)
			if err == nil {
				err = resolver.Redirect(netns, server)
			}
			if err != nil {
				slog.Warn("a pod has no DNS server at 127.0.0.11", "namespace", cfg.GetMetadata().GetNamespace(), "pod", cfg.GetMetadata().GetName(), "err", err)
			}
			return
		}
	}
}

// withGroup sets the primary group by its name, and keeps the others.
func withGroup(name string) oci.SpecOpts {
	return func(ctx context.Context, c oci.Client, container *containers.Container, s *oci.Spec) error {
		if name == "" {
			return nil
		}
		user := &s.Process.User
		others := slices.DeleteFunc(slices.Clone(user.AdditionalGids), func(id uint32) bool { return id == user.GID })
		if err := oci.WithUser(fmt.Sprint(user.UID, ":", name))(ctx, c, container, s); err != nil {
			return fmt.Errorf("find the group %s in the image: %w", name, err)
		}
		user.AdditionalGids = append([]uint32{user.GID}, others...)
		return nil
	}
}

func withUlimits(limits map[string][2]int64) oci.SpecOpts {
	return func(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
		for _, name := range slices.Sorted(maps.Keys(limits)) {
			most := highestLimit(name)
			soft, hard := min(uint64(limits[name][0]), most), min(uint64(limits[name][1]), most)
			s.Process.Rlimits = append(s.Process.Rlimits, specs.POSIXRlimit{Type: "RLIMIT_" + strings.ToUpper(name), Soft: soft, Hard: hard})
		}
		return nil
	}
}

// highestLimit returns what the kernel lets runc set. Files ask for no limit in order to get as much as possible.
func highestLimit(name string) uint64 {
	resource := slices.Index(strings.Fields("cpu fsize data stack core rss nproc nofile memlock as locks sigpending msgqueue nice rtprio rttime"), name)
	var own unix.Rlimit
	if lacksCapability, _ := restrictOOMScoreAdj(); lacksCapability && unix.Getrlimit(resource, &own) == nil {
		return own.Max
	}
	if resource == unix.RLIMIT_NOFILE {
		text, _ := os.ReadFile("/proc/sys/fs/nr_open")
		if most, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil {
			return most
		}
	}
	return unix.RLIM_INFINITY
}

// healthCheckOf returns the command of the HEALTHCHECK of a container's image, which OCI's types and CRI leave out.
func healthCheckOf(ctx context.Context, container client.Container) ([]string, error) {
	image, err := container.Image(ctx)
	if err != nil {
		return nil, err
	}
	descriptor, err := image.Config(ctx)
	if err != nil {
		return nil, err
	}
	var config struct {
		Config struct{ Healthcheck struct{ Test []string } }
	}
	if text, err := content.ReadBlob(ctx, image.ContentStore(), descriptor); err != nil {
		return nil, err
	} else if err := json.Unmarshal(text, &config); err != nil {
		return nil, err
	}
	switch test := config.Config.Healthcheck.Test; {
	case len(test) > 1 && test[0] == "CMD":
		return test[1:], nil
	case len(test) > 1 && test[0] == "CMD-SHELL":
		return append([]string{"/bin/sh", "-c"}, test[1:]...), nil
	}
	return nil, errNoHealthCheck
}

// errNoHealthCheck counts as success: a container without a check is healthy while it runs.
var errNoHealthCheck = errors.New("the image has no HEALTHCHECK")
