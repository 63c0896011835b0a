package pod

import (
	"maps"

	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/logs"
	"skiff/internal/files/podfile"
)

// Limits of termination messages: bytes of the file, and bytes and lines of the log.
const (
	maxMessage    = 4096
	maxLogMessage = 2048
	maxLogLines   = 80
)

// terminationMessage returns a dead container's termination message. This is the content of its
// message file, or the end of its log if the container failed and its policy is
// FallbackToLogsOnError.
func (w *worker) terminationMessage(inst *instance) string {
	if text, ok := w.terminationMessages[inst.Id]; ok {
		return text
	}
	text := inst.Message
	path := inst.Annotations[container.AnnotationMessagePath]
	for _, mount := range inst.Mounts {
		if path != "" && mount.ContainerPath == path {
			// Read it safely: the pod controls this file, for example by mounting a volume there.
			if data, err := podfile.Head(mount.HostPath, maxMessage); err == nil && len(data) > 0 {
				if text != "" {
					text += ": "
				}
				text += string(data)
			}
		}
	}
	policy := inst.Annotations[container.AnnotationMessagePolicy]
	if text == "" && inst.ExitCode != 0 && policy == string(corev1.TerminationMessageFallbackToLogsOnError) && inst.LogPath != "" {
		if data, err := logs.Tail(inst.LogPath, maxLogLines, maxLogMessage); err == nil {
			text = data
		}
	}
	w.terminationMessages[inst.Id] = text
	w.trimMessages()
	return text
}

// readTerminationMessages caches the messages of all dead containers, before their files are removed.
func (w *worker) readTerminationMessages() {
	for i := range w.runtime.containers {
		inst := &w.runtime.containers[i]
		if c := w.spec(inst.Metadata.GetName()); c != nil && inst.State == stateExited {
			w.terminationMessage(inst)
		}
	}
}

// trimMessages removes the cached messages of containers that no longer exist.
func (w *worker) trimMessages() {
	maps.DeleteFunc(w.terminationMessages, func(id string, _ string) bool { return w.runtime.instance(id) == nil })
}
