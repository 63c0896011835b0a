package container

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// TestLogsOfLongNames checks that a pod with the longest names has logs, and each of its containers a link that says
// which one it is.
func TestLogsOfLongNames(t *testing.T) {
	n := &Node{LogDir: t.TempDir(), LogLinkDir: t.TempDir()}
	label := strings.Repeat("n", 63)
	pod := &corev1.Pod{Name: strings.Repeat("p", 253), Namespace: label, UID: "46a1cf5e-8f0b-4f0c-a8f2-3c1b2d4e5f60"}
	dir := n.PodLogDir(pod)
	if name := filepath.Base(dir); !strings.HasPrefix(name, label+"_pppp") || !strings.HasSuffix(name, "p_"+string(pod.UID)) {
		t.Errorf("log directory %s", name)
	}
	for _, end := range []string{"a", "b"} {
		id, container := strings.Repeat(end, 64), label[1:]+end
		log := filepath.Join(dir, LogPath(container, 0))
		if err := os.MkdirAll(filepath.Dir(log), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := n.LinkLog(pod, container, id, log); err != nil {
			t.Fatal(err)
		}
		links, err := filepath.Glob(filepath.Join(n.LogLinkDir, "pppp*_"+label+"_"+container+"-"+id+".log"))
		if err != nil || len(links) != 1 {
			t.Errorf("links to the log of %s: %v, %v", container, links, err)
		}
	}
}
