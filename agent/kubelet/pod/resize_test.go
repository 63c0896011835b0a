package pod

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/agent/kubelet/cgroup"
	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/fieldpath"
)

// resizeCommand runs the commands of scripts that are about resources.
func (w *world) resizeCommand(args []string) ([]string, error) {
	if args[0] == "policies" { // policies static|swap|none: restarts the kubelet, with cgroups
		return nil, w.setPolicies(args[1])
	}
	pods := w.client.CoreV1().Pods("default")
	pod, err := pods.Get(context.Background(), args[1], metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	switch args[0] {
	case "resize": // resize POD [CONTAINER.]RESOURCE=REQUEST[/LIMIT]...
		for key, value := range pairs(args[2:]) {
			setResource(pod, key, value)
		}
		pod.Generation++
		_, err = pods.Update(context.Background(), pod, metav1.UpdateOptions{})
		return nil, err
	case "usage": // usage POD BYTES [CONTAINER]: the memory in use, in a cgroup that has no limit unless the kubelet sets one
		dir := w.podCgroup(pod)
		if len(args) > 3 {
			dir = filepath.Join(dir, strings.TrimPrefix(findStatus(pod, args[3]).ContainerID, "fake://"))
		}
		return nil, errors.Join(touch(dir, "cpu.weight", "cpu.max", "memory.max"), os.WriteFile(filepath.Join(dir, "memory.current"), []byte(args[2]), 0o644))
	case "cgroup":
		var out []string
		for _, name := range []string{"cpu.weight", "cpu.max", "memory.max"} {
			data, err := os.ReadFile(filepath.Join(w.podCgroup(pod), name))
			if err != nil {
				return nil, err
			}
			out = append(out, name+"="+string(data))
		}
		return []string{strings.Join(out, ", ")}, nil
	}
	return showResources(pod), nil
}

func (w *world) setPolicies(name string) (err error) {
	w.halt()
	defer w.start()
	if w.static, w.swap = name == "static", container.NoSwap; name == "swap" {
		w.swap = container.LimitedSwap
	}
	root := filepath.Join(w.dir, "cgroup")
	if err := errors.Join(touch(filepath.Join(root, "kubepods"), "memory.swap.max"), os.WriteFile(filepath.Join(root, "cgroup.controllers"), []byte("cpu memory pids"), 0o644)); err != nil {
		return err
	}
	w.cgroups, err = cgroup.New(cgroup.Config{Root: root}, slog.New(slog.DiscardHandler))
	return err
}

func (w *world) podCgroup(pod *corev1.Pod) string {
	return w.cgroups.Dir("memory", w.cgroups.PodPath(pod.UID, container.QOS(pod)))
}

// touch creates the files that do not exist, as the kernel does with a cgroup.
func touch(dir string, names ...string) error {
	errs := []error{os.MkdirAll(dir, 0o755)}
	for _, name := range names {
		f, err := os.OpenFile(filepath.Join(dir, name), os.O_CREATE, 0o644)
		if errs = append(errs, err); err == nil {
			f.Close()
		}
	}
	return errors.Join(errs...)
}

func setResource(pod *corev1.Pod, key, value string) {
	r := pod.Spec.Resources
	if name, rest, ok := strings.Cut(key, "."); ok {
		r, key = &fieldpath.Container(pod, name).Resources, rest
	}
	request, limit, limited := strings.Cut(value, "/")
	r.Requests[corev1.ResourceName(key)] = resource.MustParse(request)
	if limited {
		if r.Limits == nil {
			r.Limits = corev1.ResourceList{}
		}
		r.Limits[corev1.ResourceName(key)] = resource.MustParse(limit)
	}
}

// showResources formats what the pod's status says about its resources.
func showResources(pod *corev1.Pod) []string {
	format := func(r *corev1.ResourceRequirements) (text string) {
		for _, name := range resizableResources {
			request, requested := r.Requests[name]
			if limit, limited := r.Limits[name]; limited {
				text += fmt.Sprintf(" %s=%s/%s", name, &request, &limit)
			} else if requested {
				text += fmt.Sprintf(" %s=%s", name, &request)
			}
		}
		return text
	}
	line := func(name string, allocated corev1.ResourceList, actual *corev1.ResourceRequirements) string {
		if actual == nil {
			return name + ": none"
		}
		return name + ": allocated" + format(&corev1.ResourceRequirements{Requests: allocated}) + ", actual" + format(actual)
	}
	s := &pod.Status
	out := []string{line(fmt.Sprint("generation ", s.ObservedGeneration), s.AllocatedResources, s.Resources)}
	for _, c := range slices.Concat(s.InitContainerStatuses, s.ContainerStatuses) {
		out = append(out, line("  "+c.Name, c.AllocatedResources, c.Resources))
	}
	for _, c := range s.Conditions {
		if strings.HasPrefix(string(c.Type), "PodResize") {
			out = append(out, strings.TrimRight(fmt.Sprintf("  %s of generation %d %s %s", c.Type, c.ObservedGeneration, c.Reason, c.Message), " "))
		}
	}
	return out
}
