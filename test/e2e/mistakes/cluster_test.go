package mistakes

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/server/cluster/membership"
	"skiff/test/e2e/host"
	model "skiff/test/mistakes"
)

// cluster is the boxes of a trial, and the model of them.
type cluster struct {
	*trial
	// world is the state before the current step, and next the one after it.
	world, next *model.World
	boxes       map[string]*box
	// volumes has the name of the app as its key.
	volumes map[string]*volume
	// firstNodes has the node on which each app was created.
	firstNodes map[string]string
	// backups has the box that made each.
	backups map[string]*box
	image   string
	// nas is the directory that all servers have as backup-to.
	nas string
}

// box is a host with what the test has done to it.
type box struct {
	*host.Host
	// alive is whether its server or agent runs, which the model does not know of boxes that were left behind.
	alive bool
	// api is the client of its server, nil until it is needed after a start.
	api kubernetes.Interface
	// logged is the length of its log before the last start.
	logged int
}

// actions has what an administrator does for each verb.
var actions = map[string]func(*cluster, model.Step){
	"append": (*cluster).append, "repeat": (*cluster).write, "cut": (*cluster).write, "edit": (*cluster).write, "copy": (*cluster).copy,
	"link": (*cluster).link, "move": (*cluster).move, "remove": (*cluster).remove, "empty": (*cluster).empty, "withdraw": (*cluster).withdraw,

	"apply": (*cluster).apply, "delete-claim": (*cluster).deleteClaim, "delete-namespace": (*cluster).deleteNamespace, "undelete": (*cluster).undelete,

	"move-volume": (*cluster).moveVolume, "restore-volume": (*cluster).restoreVolume, "fail-over": (*cluster).failOver,
	"restart": endAndStart((*host.Host).Stop), "kill": endAndStart((*host.Host).Kill), "cut-power": endAndStart((*host.Host).PowerCut),
	"elect": (*cluster).elect, "stop": (*cluster).stop, "start": (*cluster).start,

	"backup": (*cluster).backup, "restore": (*cluster).restore,
	"recover": (*cluster).recover, "recover-late": (*cluster).recoverLate, "recover-both": (*cluster).recoverBoth, "split": (*cluster).split,

	"promote": (*cluster).rejoin, "demote": (*cluster).rejoin, "rejoin": (*cluster).rejoin,
	"uninstall": (*cluster).uninstall, "install": (*cluster).install, "rebuild": (*cluster).rebuild,
}

func newCluster(r *trial) *cluster {
	w := model.NewWorld()
	return &cluster{
		trial: r, nas: r.TempDir(), world: w, next: w,
		boxes: map[string]*box{}, volumes: map[string]*volume{}, firstNodes: map[string]string{}, backups: map[string]*box{},
	}
}

// create starts the boxes of the model's first state. They run $SKIFF_BEFORE, if that is set.
func (c *cluster) create() {
	lan := host.NewNetwork(c.trial)
	for _, name := range model.Boxes {
		b := &box{Host: host.New(c.trial, host.Config{Network: lan, NodeName: name})}
		c.boxes[name] = b
		current := b.Binary
		b.Binary = cmp.Or(os.Getenv("SKIFF_BEFORE"), current)
		c.Cleanup(func() {
			b.Binary = current
			// A server that runs leaves at once. Stopped, the last but one would wait in vain for a majority.
			if !c.Failed() {
				b.Skiff("uninstall", "--yes", "--delete-data")
				b.end(c.awaitExit)
			}
		})
	}
	first := c.boxes[model.Boxes[0]]
	c.image = host.WriteArchive(c.trial, first.Dir, host.BoxImage)
	for _, name := range c.world.Servers(model.Running) {
		c.write(model.Step{Box: name, File: "shop.yaml"})
	}
	c.launch(first)
	first.AwaitReady()
	for _, name := range model.Boxes[1:] {
		c.launch(c.boxes[name], c.joinFlags(first, name)...)
	}
	for _, b := range c.boxes {
		b.AwaitReady()
		b.Import(c.image)
	}
	c.settle()
}

// take takes a step if it is possible, and compares the cluster with the model.
func (c *cluster) take(s model.Step) {
	if s.Box == model.Leader {
		s.Box = c.leader(c.server()).NodeName
	}
	next, ok := c.world.After(s)
	if !ok {
		c.times += fmt.Sprintf("skipped, because it is not possible now: %s\n", s)
		return
	}
	c.timed(s.Verb, s.String(), func() {
		c.next = next
		actions[s.Verb](c, s)
		c.world = c.next
		c.settle()
	})
}

// launch starts the box in its role after the current step.
func (c *cluster) launch(b *box, flags ...string) {
	b.alive, b.api, b.logged = true, nil, len(b.Log())
	if c.next.Boxes[b.NodeName].Server {
		b.Launch(append(flags, "--backup-to", c.nas)...)
	} else {
		b.RelaunchAgent(flags...)
	}
}

// end ends the box's process, if it has one.
func (b *box) end(how func(*host.Host)) {
	if b.alive {
		b.alive = false
		how(b.Host)
	}
}

// joinFlags returns the flags with which a box joins through a server, in its role after the current step.
func (c *cluster) joinFlags(through *box, name string) []string {
	role := c.role(name)
	var token string
	c.eventually("a token is created", func() (err error) {
		token, err = through.try("token", "create", "--role", role)
		return err
	})
	return []string{"--server", through.URL(), "--token", strings.TrimSpace(token)}
}

func (c *cluster) role(name string) string {
	if c.next.Boxes[name].Server {
		return "server"
	}
	return "agent"
}

// try runs skiff, and returns its output.
func (b *box) try(args ...string) (string, error) {
	r := b.Run("skiff", args...)
	if r.Code != 0 {
		return "", fmt.Errorf("%s: skiff %s: exit code %d\n%s%s", b.NodeName, strings.Join(args, " "), r.Code, r.Stdout, r.Stderr)
	}
	return r.Stdout, nil
}

// server returns a server that runs before and after the current step, other than those named.
func (c *cluster) server(not ...string) *box {
	for _, name := range c.world.Servers(model.Running) {
		if !slices.Contains(not, name) && slices.Contains(c.next.Servers(model.Running), name) {
			return c.boxes[name]
		}
	}
	panic("the model allows a step without a server")
}

func (c *cluster) client(b *box) kubernetes.Interface {
	if b.api == nil {
		cfg := b.RESTConfig()
		cfg.QPS, cfg.Timeout, cfg.WarningHandler = -1, 10*time.Second, rest.NoWarnings{}
		api, err := kubernetes.NewForConfig(cfg)
		c.must(err)
		b.api = api
	}
	return b.api
}

func (c *cluster) members(on *box) (all []membership.Member, err error) {
	answer, err := c.client(on).Discovery().RESTClient().Get().AbsPath(membership.Path).DoRaw(c.Context())
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(answer, &all)
	return all, err
}

// leader waits until a server knows a leader other than those named.
func (c *cluster) leader(on *box, not ...string) (leader *box) {
	c.eventually("a leader is elected", func() error {
		all, err := c.members(on)
		for _, m := range all {
			if m.Leader && m.Reachable && !slices.Contains(not, m.ID) {
				leader = c.boxes[m.ID]
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("%s knows %+v", on.NodeName, all))
	})
	return leader
}
