package pod

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// lossCommand runs the scripts' commands about what the runtime forgets.
func (w *world) lossCommand(args []string) (string, error) {
	ctx := context.Background()
	switch args[0] {
	case "powercut": // stops the kubelet and all pods; the runtime has saved no exit
		w.halt()
		return "", w.losePods(ctx, false)
	case "rebuild": // stops the kubelet and all pods; the runtime has a new database
		w.halt()
		return "", w.losePods(ctx, true)
	case "debug": // debug POD CONTAINER: adds an ephemeral container
		pods := w.client.CoreV1().Pods("default")
		pod, err := pods.Get(ctx, args[1], metav1.GetOptions{})
		if err != nil {
			return "", err
		}
		pod.Spec.EphemeralContainers = append(pod.Spec.EphemeralContainers, corev1.EphemeralContainer{
			Name: args[2], Image: "busybox", ImagePullPolicy: corev1.PullIfNotPresent, Command: []string{"pause"}})
		_, err = pods.Update(ctx, pod, metav1.UpdateOptions{})
		return "", err
	case "logpath": // logpath POD CONTAINER: the log of a container that the runtime has lost
		found, _ := w.m.Find("default", args[1])
		c, ok := found.LostContainer(args[2])
		if !ok {
			return "missing\n", nil
		}
		path, err := filepath.Rel(found.logDir, c.LogPath)
		return path + "\n", err
	}
	// message POD CONTAINER TEXT: the container writes its termination message
	found, _ := w.m.Find("default", args[1])
	c, _ := found.Container(args[2], false)
	resp, err := w.rt.ContainerStatus(ctx, &runtimeapi.ContainerStatusRequest{ContainerId: c.ID})
	for _, m := range resp.GetStatus().GetMounts() {
		if m.ContainerPath == corev1.TerminationMessagePathDefault {
			return "", os.WriteFile(m.HostPath, []byte(strings.Join(args[3:], " ")), 0o600)
		}
	}
	return "", errors.Join(err, errors.New("no file for the message"))
}

// losePods stops all sandboxes, and makes the runtime forget how their containers ended, or everything.
func (w *world) losePods(ctx context.Context, everything bool) error {
	containers, err1 := w.rt.ListContainers(ctx, &runtimeapi.ListContainersRequest{})
	sandboxes, err2 := w.rt.ListPodSandbox(ctx, &runtimeapi.ListPodSandboxRequest{})
	errs := []error{err1, err2}
	for _, c := range containers.GetContainers() {
		w.unsaved.Store(c.Id, true)
	}
	for _, s := range sandboxes.GetItems() {
		w.rt.KillSandbox("default", s.Metadata.Name)
		if everything {
			_, err := w.rt.RemovePodSandbox(ctx, &runtimeapi.RemovePodSandboxRequest{PodSandboxId: s.Id})
			errs = append(errs, err)
		}
	}
	w.rt.Calls()
	return errors.Join(errs...)
}
