package csrapproving_test

import (
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/clusterinfo"
)

func (b *box) leave() error {
	return b.user.client().Discovery().RESTClient().Post().AbsPath(clusterinfo.LeavePath).Do(b.t.Context()).Error()
}

func (c *cluster) nodes() (names []string) {
	c.t.Helper()
	list, err := c.admin.CoreV1().Nodes().List(c.t.Context(), metav1.ListOptions{})
	must(c.t, err)
	for _, n := range list.Items {
		names = append(names, n.Name)
	}
	return names
}

// TestLeave checks that a node can only remove itself, and cannot come back with the same key: it
// could use that to get rid of its taints.
func TestLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		token := c.makeToken()
		b, other := c.box(token), c.box(token)
		if err := b.leave(); !apierrors.IsForbidden(err) {
			t.Errorf("with a token: %v", err)
		}
		c.want("join", b.join("n1"), "")
		b.register("n1", "192.0.2.11")
		c.want("other", other.join("n2"), "")
		other.register("n2", "192.0.2.12")
		if err := b.user.client().CoreV1().Nodes().Delete(t.Context(), "n1", metav1.DeleteOptions{}); !apierrors.IsForbidden(err) {
			t.Errorf("a node deletes its own object: %v", err)
		}
		if err := c.admin.Discovery().RESTClient().Post().AbsPath(clusterinfo.LeavePath).Do(t.Context()).Error(); !apierrors.IsBadRequest(err) {
			t.Errorf("an administrator leaves: %v", err)
		}

		must(t, b.leave())
		synctest.Wait()
		if got := c.nodes(); len(got) != 1 || got[0] != "n2" {
			t.Errorf("the remaining nodes: %q", got)
		}
		if _, err := b.user.client().CoreV1().Nodes().Get(t.Context(), "n1", metav1.GetOptions{}); !apierrors.IsUnauthorized(err) {
			t.Errorf("a request after leaving: %v", err)
		}
		b.user = outside{api: c.api, token: token}
		const left = `NodeRevoked: this box has left the cluster as node "n1"`
		c.want("the same key, with a token", b.join("n1"), left)

		heir := c.box(token)
		c.want("another key", heir.join("n1"), "")
		heir.register("n1", "192.0.2.11")
		c.deleteNode("n1")
		c.want("another key, after its node was deleted", heir.join("n1"), "")
		c.want("the first key, after another one", b.join("n1"), left)
		heir.register("n1", "192.0.2.11")
		must(t, heir.leave())
		synctest.Wait()
		c.want("the first key, after another one has left", b.join("n1"), left)
		heir.user = outside{api: c.api, token: token}
		c.want("the other key", heir.join("n1"), left)

		// A Node that an administrator creates is not affected.
		_, err := c.admin.CoreV1().Nodes().Create(t.Context(), &corev1.Node{Name: "n1"}, metav1.CreateOptions{})
		must(t, err)
		synctest.Wait()
		if got := c.nodes(); len(got) != 2 {
			t.Errorf("the nodes after one was created: %q", got)
		}
	})
}

// TestLeaveKeepsRevocations checks that a revoked machine stays locked out after another one with its
// name has left.
func TestLeaveKeepsRevocations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		token := c.makeToken()
		stolen, heir := c.box(token), c.box(token)
		c.want("join", stolen.join("n1"), "")
		stolen.register("n1", "192.0.2.11")
		c.revoke("n1")
		c.deleteNode("n1")
		c.want("another box", heir.join("n1"), "")
		heir.register("n1", "192.0.2.12")
		must(t, heir.leave())
		synctest.Wait()
		if _, err := stolen.user.client().CoreV1().Nodes().Get(t.Context(), "n1", metav1.GetOptions{}); !apierrors.IsUnauthorized(err) {
			t.Errorf("a request of the revoked machine: %v", err)
		}
	})
}

// TestLeaveWithoutRecord checks that a machine whose Node was deleted, and that has registered again with
// its old certificate, can leave as well.
func TestLeaveWithoutRecord(t *testing.T) {
	for name, before := range map[string]bool{"the first machine": false, "after another one has left": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t)
				token := c.makeToken()
				if before {
					other := c.box(token)
					c.want("another box", other.join("n1"), "")
					other.register("n1", "192.0.2.12")
					must(t, other.leave())
					synctest.Wait()
				}
				b := c.box(token)
				c.want("join", b.join("n1"), "")
				b.register("n1", "192.0.2.11")
				c.deleteNode("n1")
				b.register("n1", "192.0.2.11")
				must(t, b.leave())
				synctest.Wait()
				if got := c.nodes(); len(got) != 0 {
					t.Errorf("the remaining nodes: %q", got)
				}
				if _, err := b.user.client().CoreV1().Nodes().Get(t.Context(), "n1", metav1.GetOptions{}); !apierrors.IsUnauthorized(err) {
					t.Errorf("a request after leaving: %v", err)
				}
			})
		})
	}
}
