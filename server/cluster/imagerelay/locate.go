package imagerelay

import (
	"context"
	"io"
	"net/http"

	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/protocol/imageshare"
)

const (
	// maxWaits is how many nodes may end their turn without the image before the others stop waiting.
	maxWaits = 2
	// maxSharedTurns limits Relay.sharedTurns. A node's API accepts only 200 connections from other boxes.
	maxSharedTurns = 16
)

// locate answers with the nodes that have an image. If there are none and the node wants to wait, it answers when
// another node has pulled the image, or when it is this node's turn, which lasts as long as the request.
func (c *call) locate(ctx context.Context, w http.ResponseWriter) error {
	if err := c.req.Root.Validate(); err != nil {
		return imageshare.Errorf(http.StatusBadRequest, "root: %v", err)
	}
	imageshare.Flush(w)
	if !c.req.Wait || len(c.others()) == 0 {
		imageshare.Reply(w, imageshare.Answer{Holders: c.holders(ctx, c.req, "")})
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, imageshare.MaxWait)
	defer cancel()
	for range maxWaits {
		turn, end := c.take(waiting)
		holders := c.holders(ctx, c.req, turn.Holder)
		if len(holders) > 0 {
			end(holders[0])
			imageshare.Reply(w, imageshare.Answer{Holders: holders})
			return nil
		}
		if turn.Mine {
			imageshare.Reply(w, imageshare.Answer{})
			<-waiting.Done()
			end(c.req.Node)
			return nil
		}
	}
	imageshare.Reply(w, imageshare.Answer{})
	return nil
}

// take is like imageshare.Turns.Take, for the nodes of all servers. Only the one whose turn it is on this server
// asks the coordinator.
func (c *call) take(ctx context.Context) (imageshare.Turn, func(holder string)) {
	turn, end := c.turns.Take(ctx, c.req)
	if !turn.Mine {
		return turn, end
	}
	select {
	case c.sharedTurns <- struct{}{}:
	default:
		return turn, end
	}
	shared, response := c.askCoordinator(ctx)
	endBoth := func(holder string) {
		response.Close()
		<-c.sharedTurns
		end(holder)
	}
	if shared.Mine {
		return shared, endBoth
	}
	endBoth(shared.Holder)
	return shared, func(string) {}
}

// askCoordinator waits for a turn, which lasts until the response is closed. Without a coordinator, the node gets it.
func (c *call) askCoordinator(ctx context.Context) (turn imageshare.Turn, response io.Closer) {
	mine := imageshare.Turn{Mine: true}
	node := c.coordinator()
	if node == "" {
		return mine, http.NoBody
	}
	body, err := c.ask(ctx, node, imageshare.OpTurn, c.req)
	if err != nil {
		return mine, http.NoBody
	}
	if imageshare.Decode(body, &turn) != nil {
		return mine, body
	}
	return turn, body
}

// coordinator returns the node that keeps the turns for all servers: the first one that runs a server. Servers have
// no other way to call each other with every kind of store. It returns "" if there is none.
func (r *Relay) coordinator() (name string) {
	nodes, _ := r.cfg.Nodes.List(labels.Everything()) // a cache does not fail
	for _, n := range nodes {
		if (name == "" || n.Name < name) && nodeutil.IsReady(n) && r.cfg.IsServer(n.Name) {
			name = n.Name
		}
	}
	return name
}
