package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"skiff/agent/join"
	"skiff/internal/files/datadir"
	"skiff/internal/host/hostnet"
	"skiff/internal/migrate/boxes"
	"skiff/internal/migrate/move"
	"skiff/internal/migrate/objects"
	"skiff/internal/pki"
	"skiff/internal/protocol/handover"
	"skiff/server/cluster/membership"
)

// A further box follows the first one with the line that was printed for it. It uses no API of k3s, which may have none
// left: a server of Skiff says what it has.

// lineOf returns the line in the flags, nil on a first box.
func lineOf(c *cli.Context) (*move.Line, error) {
	line := &move.Line{Server: c.String("server"), Token: c.String("token"), Secret: rand.Text()}
	if line.Server == "" && line.Token == "" {
		return nil, nil
	}
	if _, err := pki.ParseToken(line.Token); err != nil || line.Server == "" || checkServerURL(line.Server) != nil {
		return nil, usagef("--server and the token must be those of this box's line, which `skiff status` prints on a server that has moved")
	}
	return line, nil
}

// askWithLine sends a request to the server of a line, until ctx ends.
func askWithLine(ctx context.Context, line *move.Line, q handover.Request) (answer handover.Response, _ error) {
	token, err := pki.ParseToken(line.Token)
	if err != nil {
		return answer, err
	}
	q.Token, q.Secret = token.ID+"."+token.Secret, line.Secret
	body, err := json.Marshal(q)
	if err != nil {
		return answer, err
	}
	cfg := join.Config{Server: line.Server, Token: token, Logger: slog.New(slog.DiscardHandler), Dial: hostnet.DirectDialer().DialContext}
	body, err = join.PostWithToken(ctx, cfg, handover.BoxPath, body)
	switch {
	case err == nil:
		return answer, json.Unmarshal(body, &answer)
	case errors.Is(err, join.ErrOtherCluster) && q.Action == handover.Describe:
		return answer, handover.Refusal("this line is from an earlier attempt, or for another cluster: `skiff status` on a server that has moved prints the right one")
	case ctx.Err() != nil:
		return answer, fmt.Errorf("no answer from %s: check the network, and run `skiff status` there", line.Server)
	}
	return answer, handover.Refusal(strings.TrimPrefix(err.Error(), "join: "))
}

// readNode takes the place of readCluster.
func (b *k3sBox) readNode(ctx context.Context) error {
	answer, err := b.ask(ctx, handover.Describe, askPatience)
	if err != nil {
		return err
	}
	layout, err := b.layout()
	if err != nil {
		return err
	}
	j := b.journal
	j.OtherBoxes, j.HostPaths, b.plan, b.described = true, answer.Plan.HostPaths, &objects.Plan{}, answer
	return b.place(layout, boxes.Volumes(j.Node, answer.Plan))
}

// reportNode takes the place of reportObjects.
func (b *k3sBox) reportNode(r *moveReport) {
	r.heading += fmt.Sprintf(", which joins %s as %s", b.journal.Line.Server, map[datadir.Role]string{datadir.Server: "a server", datadir.Agent: "an agent"}[b.journal.Role])
	r.comes.addf("the node, with its name, labels and pod addresses")
	r.comes.addf("%s that must be ready again", counted(len(b.described.Plan.Ready), "application"))
	for _, workload := range slices.Sorted(maps.Keys(b.described.Plan.Ready)) {
		r.comes.detailf("%s", workload)
	}
	r.outlook = fmt.Sprintf("The applications on this box stop, and start again in Skiff. If they are not ready after %s, it goes back to k3s,\nwhich cannot start them while its servers run Skiff.", b.journal.Timeout)
	if len(b.described.Waiting) > 0 {
		r.outlook = "The applications on this box stop, and start again in Skiff. They may need the boxes that are still to move: " + strings.Join(b.described.Waiting, ", ") + "."
	}
}

// begin gets the token with which Skiff joins.
func (b *k3sBox) begin(ctx context.Context) error {
	answer, err := b.ask(ctx, handover.Begin, movePatience)
	b.joinToken = answer.JoinToken
	return err
}

// addLine adds the settings for joining. Until the move begins, the line's token stands in for the real one.
func (b *k3sBox) addLine(values map[string]any) {
	if line := b.journal.Line; line != nil {
		values["server"], values["token"] = line.Server, cmp.Or(b.joinToken, line.Token)
	}
}

// leaveServers takes this box out of Skiff's servers, if it has become one. They would go on counting it for their quorum.
func (b *k3sBox) leaveServers(ctx context.Context, running bool) error {
	j := b.journal
	if j.Line == nil || j.Role != datadir.Server {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	switch err := demoteServer(ctx, j.DataDir, j.Line.Server, running); {
	case err == nil:
	case !j.Forced:
		return fmt.Errorf("%w; the other servers may need this one for their quorum: start them or, if they go back as well, pass --force", err)
	case !running:
		b.show.Note("the other servers still count this one: " + err.Error())
	}
	return nil
}

// demoteServer makes the server at a URL stop counting the one in a data directory, and keep its Node.
func demoteServer(ctx context.Context, dir, other string, running bool) error {
	joined, err := membership.Load(dir)
	if err != nil || joined.Store == "" {
		return err
	}
	marker, err := datadir.ReadMarker(dir)
	if err != nil || marker == nil || marker.Node == "" {
		return err
	}
	leaver, err := membership.NewLeaver(dir, *marker, running)
	if err != nil {
		return err
	}
	defer leaver.Close()
	at, err := url.Parse(other)
	if err != nil {
		return err
	}
	place, err := leaver.PlaceAt(ctx, net.JoinHostPort(at.Hostname(), cmp.Or(at.Port(), "6443")))
	if err != nil || !place.Member {
		return err
	}
	_, err = leaver.Demote(ctx, func() ([]byte, error) { return join.PublicKey(filepath.Join(dir, "agent"), true) })
	return err
}

// returned tells the cluster that k3s has the box again. The node is held either way.
func (b *k3sBox) returned(ctx context.Context) {
	if b.journal.Line == nil {
		return
	}
	if _, err := b.ask(ctx, handover.Returned, askPatience); err != nil && !isRefusal(err) {
		b.show.Note("the cluster does not know that this box has gone back, so the undo on the first box may need --force: " + err.Error())
	}
}
