package mistakes

import (
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/test/e2e/host"
	model "skiff/test/mistakes"
)

func (c *cluster) run(b *box, flags ...string) {
	c.launch(b, flags...)
	b.AwaitReady()
}

func endAndStart(how func(*host.Host)) func(*cluster, model.Step) {
	return func(c *cluster, s model.Step) {
		c.boxes[s.Box].end(how)
		c.run(c.boxes[s.Box])
	}
}

func (c *cluster) elect(model.Step) {
	old := c.leader(c.server())
	old.Unplug()
	c.leader(c.server(old.NodeName), old.NodeName)
	old.Plug()
}

func (c *cluster) stop(s model.Step) { c.boxes[s.Box].end((*host.Host).Stop) }

func (c *cluster) start(s model.Step) {
	switch b, now := c.boxes[s.Box], c.world.Boxes[s.Box]; {
	case now.State == model.LeftBehind:
		b.end((*host.Host).Stop)
		c.launch(b) // it never becomes ready
		c.awaitOneHalf()
	case now.Server:
		c.run(b)
		c.awaitFolder(s.Box)
	default:
		c.run(b, "--server", c.server().URL()) // all servers that it knows may be gone
	}
}

// rejoin brings a box back, or changes its role.
func (c *cluster) rejoin(s model.Step) {
	b := c.boxes[s.Box]
	rejoin := func() error {
		_, err := b.try(append([]string{"rejoin", c.role(s.Box), "--no-start"}, c.joinFlags(c.server(s.Box), s.Box)...)...)
		return err
	}
	err := rejoin()
	if err != nil && strings.Contains(err.Error(), "delete node") { // a backup knows an earlier installation
		c.deleteNode(s.Box)
		err = rejoin()
	}
	c.must(err)
	b.end(c.awaitExit)
	c.run(b)
	c.awaitFolder(s.Box)
}

// awaitExit waits for a process that a command has stopped.
func (c *cluster) awaitExit(h *host.Host) { c.must(h.Wait()) }

func (c *cluster) deleteNode(name string) {
	c.eventually("a node can be deleted", func() error {
		if err := c.client(c.server(name)).CoreV1().Nodes().Delete(c.Context(), name, metav1.DeleteOptions{}); !apierrors.IsNotFound(err) {
			return err
		}
		return nil
	})
}

func (c *cluster) uninstall(s model.Step) {
	b := c.boxes[s.Box]
	b.Skiff("uninstall", "--yes")
	b.end(c.awaitExit)
}

// abandon uninstalls the boxes that the step uninstalls together, without regard for their cluster.
func (c *cluster) abandon(which func(name string) bool) {
	for _, name := range slices.Backward(model.Boxes) {
		if b := c.boxes[name]; which(name) && c.world.Boxes[name].State != model.Uninstalled {
			b.Skiff("uninstall", "--yes", "--force")
			b.end(c.awaitExit)
		}
	}
}

// install runs what the service of `skiff install` would, because the hosts have no init system.
func (c *cluster) install(s model.Step) {
	b := c.boxes[s.Box]
	c.deleteNode(s.Box) // if it could not leave, or a backup has brought it back
	c.run(b, c.joinFlags(c.server(), s.Box)...)
	b.Import(c.image)
	c.awaitFolder(s.Box)
}

func (c *cluster) rebuild(s model.Step) {
	c.abandon(func(string) bool { return true })
	b := c.boxes[s.Box]
	c.run(b)
	b.Import(c.image)
}
