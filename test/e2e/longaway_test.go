package e2e

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// TestLongAway restarts a server after the others have discarded the log entries that it has
// missed. It receives a complete snapshot, and becomes a full member again.
func TestLongAway(t *testing.T) {
	t.Parallel()
	c := newTrio(t, "--disable-agent")
	leader, others := c.leader(t, c.servers[0])
	away := others[0]
	away.Stop()
	client, err := connect(leader)
	if err != nil {
		t.Fatal(err)
	}
	maps := client.CoreV1().ConfigMaps(metav1.NamespaceDefault)
	m, err := maps.Create(t.Context(), &corev1.ConfigMap{Name: "x"}, metav1.CreateOptions{})
	change := func(times, size int) {
		for i := 0; i < times && err == nil; i++ {
			m.Data = map[string]string{"value": strings.Repeat(string(rune('a'+i%26)), size)}
			m, err = maps.Update(t.Context(), m, metav1.UpdateOptions{})
		}
	}
	// A snapshot is made every 16 MiB, after which the log keeps some hundred changes.
	change(20, 900<<10)
	change(600, 1)
	change(20, 900<<10)
	change(1, 2)
	if err != nil {
		t.Fatal(err)
	}
	away.Start("--disable-agent", "--log-level", "debug")
	if err := logged(away, "raft: Installed remote snapshot"); err != nil {
		t.Error(err)
	}
	if got := away.Kubectl("get", "configmap", "x", "-o", "jsonpath={.data.value}"); got != "aa" {
		t.Errorf("the server has %q", got)
	}
	c.awaitServers(t, away, allVote)
}
