package datamover

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// A hook has defaultHookTime, as in Velero. Those before or after one backup have maxHookTime together, because
// the node's other backups wait for them.
const defaultHookTime, maxHookTime = 30 * time.Second, 20 * time.Minute

// hook is a command from Velero's annotations of a pod (velero.io/docs/main/backup-hooks).
type hook struct {
	container string
	command   []string
	timeout   time.Duration
	optional  bool
}

// hookOf returns the hook for the phase "pre" or "post". Its command is nil if the pod has none.
func hookOf(pod *corev1.Pod, phase string) (h hook, err error) {
	prefix := phase + ".hook.backup.velero.io/"
	if phase == "pre" && pod.Annotations[prefix+"command"] == "" {
		prefix = "hook.backup.velero.io/"
	}
	get := func(key string) string { return strings.TrimSpace(pod.Annotations[prefix+key]) }
	switch command := get("command"); {
	case command == "":
		return h, nil
	case command[0] != '[':
		h.command = []string{command}
	case json.Unmarshal([]byte(command), &h.command) != nil || len(h.command) == 0:
		return h, fmt.Errorf("%scommand is not a JSON array of strings", prefix)
	}
	h.container, h.optional = cmp.Or(get("container"), pod.Spec.Containers[0].Name), strings.EqualFold(get("on-error"), "Continue")
	if h.timeout, _ = time.ParseDuration(get("timeout")); h.timeout <= 0 {
		h.timeout = defaultHookTime
	}
	if !slices.ContainsFunc(slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers), func(c corev1.Container) bool { return c.Name == h.container }) {
		return h, fmt.Errorf("the pod has no container %.64q", h.container)
	}
	return h, nil
}

// runHook runs a pod's hook, if it has one and its container runs, and reports whether that has succeeded.
func (s *Server) runHook(ctx context.Context, uid types.UID, phase string) (ran bool, err error) {
	pod, containers := s.Pods.Running(uid)
	if pod == nil {
		return false, nil
	}
	h, err := hookOf(pod, phase)
	if id := containers[h.container]; err == nil && id != "" {
		err = s.Pods.Exec(ctx, id, h.command, h.timeout)
		ran = err == nil
	}
	if err != nil && !h.optional {
		return false, fmt.Errorf("the %s hook of pod %s has failed: %w", phase, pod.Name, err)
	}
	return ran, nil
}
