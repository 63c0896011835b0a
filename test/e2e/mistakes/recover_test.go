package mistakes

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"skiff/test/e2e/host"
	model "skiff/test/mistakes"
)

func (c *cluster) backup(s model.Step) {
	b := c.boxes[s.Box]
	c.catchUp(b)
	b.Skiff("backup", "save", filepath.Join(b.Dir, s.Backup))
	c.writeFile(filepath.Join(b.Dir, s.Backup+".passphrase"), b.Skiff("backup", "passphrase"))
	c.backups[s.Backup] = b
}

// catchUp waits until a server has all that the earlier steps have written: what it answers itself, it has applied.
func (c *cluster) catchUp(b *box) {
	c.eventually("a server takes writes", func() error { return c.tryWrite(b) })
	c.eventually("a server answers reads", func() error {
		return c.client(b).Discovery().RESTClient().Get().AbsPath("/api/v1/namespaces").Do(c.Context()).Error()
	})
}

func (c *cluster) restore(s model.Step) {
	c.abandon(func(name string) bool { return c.next.Boxes[name].State == model.Uninstalled })
	b, file := c.boxes[s.Box], filepath.Join(c.backups[s.Backup].Dir, s.Backup)
	b.Skiff("backup", "restore", file, "--backup-passphrase-file", file+".passphrase")
	b.end(c.awaitExit)

	folder := c.readFolder(b)
	for name, edition := range c.world.Boxes[s.Box].Folder {
		if now, there := folder[name]; !there || now != edition {
			c.refute("a restore keeps the files in the folder of manifests", "%s had %v, and has %v", s.Box, c.world.Boxes[s.Box].Folder, folder)
		}
	}
	c.next = c.next.WithFolder(s.Box, folder)

	c.run(b)
	if c.world.Boxes[s.Box].State == model.Uninstalled {
		b.Import(c.image)
	}
	c.awaitOneHalf()
}

// allowRecovery removes the file that makes a server ignore --recover the second time.
func (c *cluster) allowRecovery(b *box) {
	if err := os.Remove(filepath.Join(b.DataDir, "recovered")); !errors.Is(err, fs.ErrNotExist) {
		c.must(err)
	}
}

func (c *cluster) startRecovered(b *box) {
	c.allowRecovery(b)
	c.run(b, "--recover")
}

func (c *cluster) killServers() {
	for _, name := range c.world.Servers(model.Running) {
		c.boxes[name].end((*host.Host).Kill)
	}
}

func (c *cluster) recover(s model.Step) {
	b := c.boxes[s.Box]
	c.catchUp(b)
	c.killServers()
	c.startRecovered(b)
}

func (c *cluster) recoverLate(s model.Step) {
	b := c.boxes[s.Box]
	b.end((*host.Host).Stop)
	c.allowRecovery(b)
	if r := b.Run("skiff", "server", "--recover"); r.Code != 1 || !strings.Contains(r.Stderr, "skiff rejoin") {
		c.refute("a server does not recover a cluster that goes on elsewhere", "%s: exit code %d\n%s", s.Box, r.Code, r.Stderr)
	}
}

func (c *cluster) recoverBoth(s model.Step) {
	one, other := c.boxes[s.Box], c.boxes[s.Node]
	c.catchUp(one)
	c.catchUp(other)
	c.killServers()
	other.Unplug()
	c.startRecovered(one)
	c.startRecovered(other)
	other.Plug()
	c.eventually("when two halves meet, one stops taking writes and says so", func() error {
		if c.refusesWrites(one) == nil {
			c.next, _ = c.world.After(model.Step{Verb: s.Verb, Box: s.Node, Node: s.Box})
			return nil
		}
		return c.refusesWrites(other)
	})
	c.awaitOneHalf()
}

func (c *cluster) split(s model.Step) {
	b := c.boxes[s.Box]
	c.catchUp(b)
	b.end((*host.Host).Stop)
	b.Unplug()
	c.startRecovered(b)
	for _, name := range c.world.Servers(model.Running) {
		if name != s.Box {
			c.applyThrough(c.boxes[name], s.App)
			break
		}
	}
	b.Plug()
	c.awaitOneHalf()
}
