// Package podoptions reads the annotations of package containeroptions from pods, for the API server, the node and
// the controller of dependencies.
package podoptions

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/protocol/containeroptions"
)

// Of returns the options of a container. There are none if they are invalid, which Check reports.
func Of(pod *corev1.Pod, container string) containeroptions.Options {
	o, _ := Check(pod.Annotations, &pod.Spec, container)
	return o
}

// All returns the options of those containers that have some.
func All(pod *corev1.Pod) (all []containeroptions.Options) {
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			if pod.Annotations[containeroptions.Prefix+list[i].Name] != "" {
				all = append(all, Of(pod, list[i].Name))
			}
		}
	}
	return all
}

// Check returns the options of a container, or an error if they would give it more than its spec does.
func Check(annotations map[string]string, spec *corev1.PodSpec, container string) (none containeroptions.Options, err error) {
	text, ok := annotations[containeroptions.Prefix+container]
	if !ok {
		return none, nil
	}
	c := find(spec, container)
	if c == nil {
		return none, errors.New("the pod has no container of that name")
	}
	o, err := containeroptions.Parse(text)
	if err == nil {
		err = cmp.Or(checkIdentity(&o, spec, c), checkKernel(&o, spec, c), checkMounts(&o, spec, c))
	}
	if err != nil {
		return none, err
	}
	return o, nil
}

func find(spec *corev1.PodSpec, name string) *corev1.Container {
	for _, list := range [][]corev1.Container{spec.Containers, spec.InitContainers} {
		for i := range list {
			if list[i].Name == name {
				return &list[i]
			}
		}
	}
	return nil
}

// checkIdentity lets names take the place of the image's user, and never of what a policy can require.
func checkIdentity(o *containeroptions.Options, spec *corev1.PodSpec, c *corev1.Container) error {
	pod, own := ptr.Deref(spec.SecurityContext, corev1.PodSecurityContext{}), ptr.Deref(c.SecurityContext, corev1.SecurityContext{})
	switch {
	case o.User != "" && (cmp.Or(own.RunAsUser, pod.RunAsUser) != nil || mustNotBeRoot(spec, c)):
		return errors.New("user may not be set together with runAsUser or runAsNonRoot")
	case o.Group != "" && cmp.Or(own.RunAsGroup, pod.RunAsGroup) != nil:
		return errors.New("group may not be set together with runAsGroup")
	case len(o.Groups) > 0 && ptr.Deref(pod.SupplementalGroupsPolicy, "") == corev1.SupplementalGroupsPolicyStrict:
		return errors.New("groups may not be set together with the supplementalGroupsPolicy Strict")
	}
	return nil
}

func mustNotBeRoot(spec *corev1.PodSpec, c *corev1.Container) bool {
	pod, own := ptr.Deref(spec.SecurityContext, corev1.PodSecurityContext{}), ptr.Deref(c.SecurityContext, corev1.SecurityContext{})
	return ptr.Deref(cmp.Or(own.RunAsNonRoot, pod.RunAsNonRoot), false)
}

func checkKernel(o *containeroptions.Options, spec *corev1.PodSpec, c *corev1.Container) error {
	sc := ptr.Deref(c.SecurityContext, corev1.SecurityContext{})
	has := func(name corev1.Capability) bool {
		return ptr.Deref(sc.Privileged, false) || sc.Capabilities != nil && slices.Contains(sc.Capabilities.Add, name) && !slices.Contains(sc.Capabilities.Drop, name)
	}
	for _, name := range slices.Sorted(maps.Keys(o.Sysctls)) {
		if spec.HostNetwork || !containeroptions.MaySet(name, has("NET_ADMIN")) {
			return fmt.Errorf("the sysctl %.60q needs a network of the pod's own and the capability NET_ADMIN, or belongs in securityContext.sysctls", name)
		}
	}
	if slices.ContainsFunc(slices.Collect(maps.Keys(o.Ulimits)), containeroptions.IsSharedLimit) && !has("SYS_RESOURCE") {
		return errors.New("the ulimits msgqueue, nice, rtprio and sigpending need the capability SYS_RESOURCE")
	}
	return nil
}

func checkMounts(o *containeroptions.Options, spec *corev1.PodSpec, c *corev1.Container) error {
	mounts, volumes := map[string]*corev1.VolumeMount{}, map[string]*corev1.Volume{}
	for i := range spec.Volumes {
		volumes[spec.Volumes[i].Name] = &spec.Volumes[i]
	}
	for i := range c.VolumeMounts {
		mounts[c.VolumeMounts[i].MountPath] = &c.VolumeMounts[i]
	}
	check := func(option string, paths []string, needs string, is func(*corev1.VolumeMount, *corev1.Volume) bool) error {
		for _, path := range paths {
			if m := mounts[path]; m == nil || volumes[m.Name] == nil || m.SubPathExpr != "" || !is(m, volumes[m.Name]) {
				return fmt.Errorf("%s: %.100q must be the mountPath of %s", option, path, needs)
			}
		}
		return nil
	}
	isDevice := func(m *corev1.VolumeMount, v *corev1.Volume) bool {
		return v.HostPath != nil && m.SubPath == "" && containeroptions.IsDevicePath(v.HostPath.Path)
	}
	isMemory := func(m *corev1.VolumeMount, v *corev1.Volume) bool {
		return v.EmptyDir != nil && v.EmptyDir.Medium == corev1.StorageMediumMemory && !m.ReadOnly
	}
	isFillable, fillable := isWritable, "a volume that the pod may write to, and that is not in memory"
	if mustNotBeRoot(spec, c) { // root does the filling
		fillable = "an emptyDir that is not in memory, because of runAsNonRoot"
		isFillable = func(m *corev1.VolumeMount, v *corev1.Volume) bool { return v.EmptyDir != nil && isWritable(m, v) }
	}
	return cmp.Or(
		check("tmpfs", o.Tmpfs, "a writable emptyDir in memory", isMemory),
		check("devices", o.Devices, "a hostPath in /dev", isDevice),
		check("existing", o.Existing, "a volume", func(*corev1.VolumeMount, *corev1.Volume) bool { return true }),
		check("fill", o.Fill, fillable, isFillable),
		check("imageVolumes", slices.DeleteFunc([]string{o.ImageVolumes}, func(p string) bool { return p == "" }), fillable, isFillable),
	)
}

// isWritable allows a read-only mount of the pod's own storage, which Docker fills too. Policies only judge that of the node's.
// What is filled into memory would not count against the pod's limit.
func isWritable(m *corev1.VolumeMount, v *corev1.Volume) bool {
	return v.EmptyDir != nil && v.EmptyDir.Medium == "" || v.Ephemeral != nil || v.PersistentVolumeClaim != nil && !v.PersistentVolumeClaim.ReadOnly ||
		!m.ReadOnly && (v.HostPath != nil || v.NFS != nil && !v.NFS.ReadOnly)
}

// StaysEnded reports whether the option restart keeps a container from being started again in its sandbox.
func StaysEnded(o containeroptions.Options, exitCode int32, restarts int) bool {
	return o.Restart == containeroptions.Never || o.Restart == containeroptions.OnFailure && (exitCode == 0 || o.MaxRestarts > 0 && restarts >= o.MaxRestarts)
}
