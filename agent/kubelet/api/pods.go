package api

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/pod"
	"skiff/agent/kubelet/stats"
	"skiff/internal/files/diskusage"
)

// pods serves the node's pods with their current statuses.
func (s *Server) pods(w http.ResponseWriter, _ *http.Request) {
	s.podList(w, func(*corev1.Pod) bool { return true })
}

// runningPods serves the pods that have a running container.
func (s *Server) runningPods(w http.ResponseWriter, _ *http.Request) {
	s.podList(w, func(p *corev1.Pod) bool {
		for i := range p.Status.ContainerStatuses {
			if p.Status.ContainerStatuses[i].State.Running != nil {
				return true
			}
		}
		return false
	})
}

func (s *Server) podList(w http.ResponseWriter, want func(*corev1.Pod) bool) {
	list := corev1.PodList{Kind: "PodList", APIVersion: "v1", Items: []corev1.Pod{}}
	for _, p := range s.cfg.Pods.Pods() {
		if want(p) {
			list.Items = append(list.Items, *p)
		}
	}
	writeJSON(w, list)
}

// sandboxes returns the pods whose usage is measured, sorted by namespace and name.
func (s *Server) sandboxes() []stats.Pod {
	var all []stats.Pod
	s.cfg.Pods.Sandboxes(func(f pod.Found, running []pod.Container) {
		p := stats.Pod{Object: f.Pod, Sandbox: f.Sandbox, SandboxCreated: f.SandboxCreated}
		for _, c := range running {
			p.Containers = append(p.Containers, stats.Container{Name: c.Name, ID: c.ID, Image: c.Image})
		}
		all = append(all, p)
	})
	slices.SortFunc(all, func(a, b stats.Pod) int {
		return cmp.Or(strings.Compare(a.Object.Namespace, b.Object.Namespace), strings.Compare(a.Object.Name, b.Object.Name))
	})
	return all
}

// files returns the disk usage of a pod without the layers of its containers: the logs by container, and everything.
func (s *Server) files(ctx context.Context, p stats.Pod) (logs map[string]diskusage.Usage, all diskusage.Usage, err error) {
	u, err := s.cfg.Pods.Files(ctx, p.Object, p.Sandbox)
	return u.Logs, u.Total(), err
}

// summary serves the statistics of the node and its pods.
func (s *Server) summary(w http.ResponseWriter, r *http.Request) {
	onlyCPUAndMemory, _ := strconv.ParseBool(r.FormValue("only_cpu_and_memory"))
	sum, err := s.stats.Summary(r.Context(), !onlyCPUAndMemory)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	writeJSON(w, sum)
}

func writeJSON(w http.ResponseWriter, v any) {
	data, err := json.Marshal(v)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Write(data)
}
