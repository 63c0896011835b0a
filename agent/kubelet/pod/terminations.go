package pod

import (
	"cmp"
	"strconv"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"skiff/internal/metric"
)

var descTerminations = prometheus.NewDesc("kubelet_terminated_containers_total", "Cumulative number of container terminations.",
	[]string{"container_type", "exit_code", "reason"}, nil)

// terminations counts the containers that have ended.
type terminations struct {
	mu     sync.Mutex
	counts map[ending]uint64
}

// ending is how a container ended. Its type is in upstream's words.
type ending struct {
	container string
	code      int32
	reason    string
}

// add counts what has ended between two statuses of a pod.
func (t *terminations) add(old, now *corev1.PodStatus) {
	t.addAll("init_container", old.InitContainerStatuses, now.InitContainerStatuses)
	t.addAll("container", old.ContainerStatuses, now.ContainerStatuses)
	t.addAll("ephemeral_container", old.EphemeralContainerStatuses, now.EphemeralContainerStatuses)
}

func (t *terminations) addAll(kind string, old, now []corev1.ContainerStatus) {
	for i := range now {
		end := lastEnd(&now[i])
		if end == nil || hasEnd(old, now[i].Name, end) {
			continue
		}
		t.mu.Lock()
		if t.counts == nil {
			t.counts = map[ending]uint64{}
		}
		t.counts[ending{kind, end.ExitCode, end.Reason}]++
		t.mu.Unlock()
	}
}

// lastEnd returns how a container ended last, nil if it never did. One that was restarted at once has only been running or
// waiting in all statuses.
func lastEnd(s *corev1.ContainerStatus) *corev1.ContainerStateTerminated {
	return cmp.Or(s.State.Terminated, s.LastTerminationState.Terminated)
}

// hasEnd reports whether the statuses already have an end of a container.
func hasEnd(statuses []corev1.ContainerStatus, name string, end *corev1.ContainerStateTerminated) bool {
	for i := range statuses {
		if statuses[i].Name == name {
			known := lastEnd(&statuses[i])
			return known != nil && known.ContainerID == end.ContainerID
		}
	}
	return false
}

func (t *terminations) collect(ch chan<- prometheus.Metric) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for e, n := range t.counts {
		ch <- metric.Counter(descTerminations, n, e.container, strconv.Itoa(int(e.code)), e.reason)
	}
}
