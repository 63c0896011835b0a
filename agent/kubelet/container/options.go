package container

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/kube/podoptions"
	"skiff/internal/protocol/compose"
	"skiff/internal/protocol/containeroptions"
)

// maxImageVolumes limits the mounts that an image causes.
const maxImageVolumes = 100

// withOptions returns the options of the request's container, and a request with the mounts that they stand for.
func withOptions(r Request) (Request, containeroptions.Options, error) {
	o, err := podoptions.Check(r.Pod.Annotations, &r.Pod.Spec, r.Container.Name)
	if err != nil {
		return r, o, fmt.Errorf("annotation %s%s: %w", containeroptions.Prefix, r.Container.Name, err)
	} else if len(r.ImageVolumes) > maxImageVolumes {
		return r, o, fmt.Errorf("the image has more than %d VOLUMEs", maxImageVolumes)
	} else if err := checkExisting(r, o); err != nil || o.ImageVolumes == "" {
		return r, o, err
	}
	c := *r.Container
	i := slices.IndexFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == o.ImageVolumes })
	home := c.VolumeMounts[i]
	c.VolumeMounts = slices.Delete(slices.Clone(c.VolumeMounts), i, i+1)
	for _, at := range r.ImageVolumes {
		at = path.Join("/", at)
		if at != "/" && !slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return path.Join("/", m.MountPath) == at }) {
			m := home
			m.MountPath, m.SubPath = at, containeroptions.VolumeDir(home.SubPath, at)
			c.VolumeMounts, o.Fill = append(c.VolumeMounts, m), append(o.Fill, at)
		}
	}
	r.Container = &c
	return r, o, nil
}

// checkExisting returns an error if the source of a mount in o.Existing is missing, before anything creates it. A subPath
// is not looked up, since its links would tell the pod which files the node has.
func checkExisting(r Request, o containeroptions.Options) error {
	for _, m := range r.Container.VolumeMounts {
		if !slices.Contains(o.Existing, m.MountPath) {
			continue
		}
		volume, err := r.Volumes.Volume(r.Pod, m.Name)
		if err == nil {
			_, err = os.Stat(volume.Path)
		}
		if err != nil {
			return fmt.Errorf("the source of %s is not created: %w", m.MountPath, err)
		}
	}
	return nil
}

// applyOptions changes a container's configuration.
func applyOptions(r Request, o containeroptions.Options, cfg *runtimeapi.ContainerConfig) error {
	if err := applyMountOptions(r, &o, cfg); err != nil {
		return err
	}
	if sc := cfg.Linux.SecurityContext; o.User != "" {
		sc.RunAsUser, sc.RunAsUsername = nil, o.User
	}
	if o.StopSignal != "" {
		cfg.StopSignal = stopSignal(o.StopSignal)
	}
	if o.Runtime.IsZero() {
		return nil
	}
	text, err := json.Marshal(o.Runtime)
	cfg.Annotations[containeroptions.RuntimeAnnotation] = string(text)
	return err
}

func stopSignal(name string) runtimeapi.Signal {
	return runtimeapi.Signal(runtimeapi.Signal_value["SIGNAL_"+strings.NewReplacer("+", "PLUS", "-", "MINUS").Replace(name)])
}

// applyMountOptions goes by the pod's own mounts, which are the ones that have been checked. It makes o.Fill match those of cfg.
func applyMountOptions(r Request, o *containeroptions.Options, cfg *runtimeapi.ContainerConfig) error {
	first := len(r.Devices.GetMounts())
	var devices []*runtimeapi.Mount
	var fill []string
	for i, spec := range r.Container.VolumeMounts {
		m := cfg.Mounts[first+i]
		if slices.Contains(o.Devices, spec.MountPath) {
			permissions := "rwm"
			if m.Readonly {
				permissions = "r"
			}
			cfg.Devices = append(cfg.Devices, &runtimeapi.Device{HostPath: m.HostPath, ContainerPath: m.ContainerPath, Permissions: permissions})
			devices = append(devices, m)
		} else if slices.Contains(o.Fill, spec.MountPath) {
			if volume, err := r.Volumes.Volume(r.Pod, spec.Name); err != nil || !compose.MayWrite(volume.Writable, spec.SubPath) {
				return fmt.Errorf("%s cannot be filled, because the pod may not write to it", spec.MountPath)
			}
			// The runtime finds the mount by its path, which a read-only one may have too: data and /data.
			if slices.ContainsFunc(cfg.Mounts, func(other *runtimeapi.Mount) bool { return other != m && other.ContainerPath == m.ContainerPath }) {
				return fmt.Errorf("%s is mounted twice", m.ContainerPath)
			}
			fill = append(fill, m.ContainerPath)
		}
	}
	cfg.Mounts, o.Fill = slices.DeleteFunc(cfg.Mounts, func(m *runtimeapi.Mount) bool { return slices.Contains(devices, m) }), fill
	return nil
}

// optionalHosts returns the lines for the hosts file that the options of a pod's containers have.
func (n *Node) optionalHosts(pod *corev1.Pod) (lines string) {
	hosts := map[string]string{}
	for _, o := range podoptions.All(pod) {
		maps.Copy(hosts, o.Hosts)
	}
	for _, name := range slices.Sorted(maps.Keys(hosts)) {
		if hosts[name] != containeroptions.HostGateway {
			lines += hosts[name] + "\t" + name + "\n"
		} else if addresses := n.IPs(); len(addresses) > 0 {
			lines += addresses[0].String() + "\t" + name + "\n"
		}
	}
	return lines
}
