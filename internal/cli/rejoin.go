package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"skiff/agent/join"
	"skiff/internal/cli/install"
	"skiff/internal/files/datadir"
	"skiff/internal/host/hostnet"
	"skiff/internal/host/initsystem"
	"skiff/internal/pki"
	"skiff/server"
	"skiff/server/cluster/membership"
	"skiff/server/state"
)

func rejoinCommand() *cli.Command {
	return &cli.Command{
		Name:  "rejoin",
		Usage: "make this box join its cluster again, or change its role; volumes and pods stay",
		UsageText: `skiff rejoin server --server https://HOST:6443 --token TOKEN [flags of skiff server]
skiff rejoin agent --server https://HOST:6443 --token TOKEN [flags of skiff agent]`,
		Description: `This makes an agent a server, a server an agent, or brings a box back after the cluster was restored,
recovered or got new CAs without it, after it was removed, or if its store is damaged. HOST is another
server, and the token comes from

    skiff token create [--role server]

The box keeps its name, volumes and images, and its containers keep running. Nothing is changed before the
cluster has agreed. What the box knew of the cluster is moved to DATA-DIR/replaced. An installed service is
restarted; without one, this continues as skiff server or skiff agent.`,
		Flags:  append(append(serverFlags(), agentOwnFlags()...), rejoinFlags()...),
		Action: runRejoin,
	}
}

// rejoinFlags returns the flags that are not settings of the server or agent.
func rejoinFlags() []cli.Flag {
	return []cli.Flag{
		noStartFlag(),
		&cli.BoolFlag{Name: "force", Usage: "join another cluster, or with another --node-name; the pods stop, and the volumes stay on the disk", DisableDefaultText: true},
	}
}

// rejoinTimeout limits the wait for a cluster that has answered once. An election may be necessary.
const rejoinTimeout = time.Minute

// rejoin is the work of one `skiff rejoin`.
type rejoin struct {
	*replacing
	rejoinRequest
	// server is the configuration for the role of a server, nil for that of an agent.
	server *server.Config
	// left is set once the cluster has stopped counting the box as a server.
	left bool
	// aside is the directory with the former state, and notes say what is left to do for the user.
	aside string
	notes []string
}

// rejoinRequest is what the user has asked for. It is saved while a server becomes an agent.
type rejoinRequest struct {
	Server, Name string
	Token        pki.Token
	Force        bool
}

func runRejoin(c *cli.Context) error {
	if err := requireRoot("skiff rejoin"); err != nil {
		return err
	}
	dir, err := peekDataDir(c)
	if err != nil {
		return err
	}
	role, err := rejoinRole(c, dir)
	if err != nil {
		return err
	}
	settings, err := rejoinSettings(c, dir, role)
	if err != nil {
		return err
	}
	j, err := newRejoin(c, role)
	if err != nil {
		return err
	}
	setUmask()
	if j.replacing, err = beginReplacing(c.Context, dir); err != nil {
		return fmt.Errorf("rejoin: %w", err)
	}
	if j.was.Witness && role == datadir.Server && !c.IsSet("witness") {
		return errors.Join(usagef("rejoin: this box is a witness: add --witness to keep that, or --witness=false for a full server"), j.Close())
	}
	if err := j.run(c.Context); err != nil {
		return fmt.Errorf("rejoin: %w", err)
	}
	fmt.Fprintf(c.App.Writer, "%s has joined %s as %s, with its volumes and containers. Its former state is in %s.\n", j.Name, j.Server, withArticle(role), j.aside)
	for _, note := range j.notes {
		fmt.Fprintln(c.App.Writer, note)
	}
	switch {
	case j.service != nil:
		if err := j.startService(c, role, settings, c.Bool(flagNoStart)); err != nil {
			return fmt.Errorf("rejoin: %w", err)
		}
		return nil
	case c.Bool(flagNoStart):
		fmt.Fprintf(c.App.Writer, "To start it: skiff %s\n", role)
		return nil
	}
	args, _ := c.App.Metadata[argumentsKey].([]string)
	return execSelf(startArguments(flagsFirst(c.App, args), c.NArg(), role))
}

func withArticle(role datadir.Role) string {
	if role == datadir.Agent {
		return "an agent"
	}
	return "a server"
}

// startArguments turns the command line of a rejoin, whose last count words are not flags, into that of a role.
func startArguments(args []string, count int, role datadir.Role) []string {
	flags := slices.DeleteFunc(slices.Clone(args[2:len(args)-count]), func(word string) bool {
		name, _, _ := strings.Cut(strings.TrimLeft(word, "-"), "=")
		return strings.HasPrefix(word, "-") && slices.Contains(flagNames(rejoinFlags()), name)
	})
	return append([]string{args[0], string(role)}, flags...)
}

// rejoinRole returns the role that the box is to have. Without an argument, it keeps its own.
func rejoinRole(c *cli.Context, dir string) (datadir.Role, error) {
	role := datadir.Role(c.Args().First())
	if c.NArg() > 1 || role != "" && role != datadir.Server && role != datadir.Agent {
		return "", usagef("rejoin: takes one argument, server or agent, got %q", c.Args().Slice())
	}
	if err := cmp.Or(datadir.CheckDisks(dir), datadir.Settle(dir)); err != nil {
		return "", fmt.Errorf("rejoin: %w", err)
	}
	if _, err := datadir.ReadMarker(dir); err != nil {
		return "", fmt.Errorf("rejoin: %w", err)
	}
	was := roleOf(dir)
	if was == "" {
		return "", fmt.Errorf("rejoin: %s has never been in a cluster: join one with `skiff install` and the same flags, or correct --data-dir", dir)
	}
	return cmp.Or(role, was), nil
}

// rejoinSettings checks that the flags are those of the role, and returns them if a service needs them.
func rejoinSettings(c *cli.Context, dir string, role datadir.Role) ([]install.Setting, error) {
	service, err := installedService(dir)
	switch {
	case err != nil:
		return nil, fmt.Errorf("rejoin: %w", err)
	case c.Bool("recover"):
		return nil, usagef("rejoin: --recover leaves the other servers behind instead of joining them, use one or the other")
	case service != nil:
		return serviceSettings(c, role)
	}
	// Unlike a flag, a variable of the other role does not keep skiff from starting.
	return nil, checkFlagsOf(c, role, func(flag string) bool { return c.IsSet(flag) && originOf(c, flag) == flag })
}

// newRejoin validates the flags and the configuration file as the next start will.
func newRejoin(c *cli.Context, role datadir.Role) (*rejoin, error) {
	j, create := &rejoin{}, "skiff token create"
	if role == datadir.Server {
		cfg, err := serverConfig(c)
		if err != nil {
			return nil, err
		}
		j.server, create = &cfg, create+" --role server"
	} else if _, err := agentConfig(c, false); err != nil {
		return nil, err
	}
	p := parser{Context: c}
	j.rejoinRequest = rejoinRequest{Server: c.String("server"), Name: p.nodeName(), Token: p.joinToken(), Force: c.Bool("force")}
	if p.err() != nil || j.Server == "" || j.Token.Hash == "" {
		return nil, usagef("rejoin: needs --server https://HOST:6443 with another server of the cluster, and --token with what `%s` prints there", create)
	}
	return j, nil
}

// run joins the cluster, and replaces the box's state. It ends the replacement.
func (j *rejoin) run(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, rejoinTimeout)
	defer cancel()
	err := j.replace(limited)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		err = fmt.Errorf("the cluster did not respond in time, see `skiff status` on %s: %w", j.Server, err)
	}
	if err != nil && j.left && !j.committed {
		return errors.Join(fmt.Errorf("%w; this box is no longer a server, and not an agent yet, but its containers keep running: run the command again", err), j.Close())
	}
	return j.end(ctx, err)
}

func (j *rejoin) replace(ctx context.Context) error {
	j.Name = cmp.Or(j.Name, j.was.Node)
	own, err := join.IsOwnCluster(ctx, j.joinConfig(), datadir.PKI(j.dir))
	if err != nil {
		return err
	}
	own = own || j.Token.Hash == j.was.Authority
	switch {
	case !own && !j.Force:
		return errors.New("the token is for a different cluster than this box's: to move it there, which stops its pods, add --force")
	case j.Name != j.was.Node && !j.Force:
		return fmt.Errorf("this box is the node %s: to rename it, which stops its pods, add --force", j.was.Node)
	}
	if !own || j.Name != j.was.Node {
		j.notes = append(j.notes, fmt.Sprintf("If its former cluster still has this box as %[1]s, run `skiff node remove %[1]s` there for a server, or `skiff kubectl delete node %[1]s` for an agent. Its volumes: skiff volume list", j.was.Node))
	}
	role, authority := datadir.Agent, j.Token.Hash
	if j.server != nil {
		role = datadir.Server
		authority, err = j.asServer(ctx)
	} else {
		err = j.asAgent(ctx, own)
	}
	if err != nil {
		return err
	}
	return j.commit(func(m *datadir.Marker) {
		m.Role, m.Node, m.Authority, m.Witness = role, j.Name, authority, j.server != nil && j.server.Witness
		if role == datadir.Agent {
			m.Kubeconfig = ""
		}
	}, func(_ *datadir.Dir, aside string) error {
		j.aside = aside
		if role == datadir.Agent && j.was.ServedBy() == datadir.Server {
			j.dropCredentials()
		}
		return nil
	})
}

func (j *rejoin) joinConfig() join.Config {
	return join.Config{
		Dir: filepath.Join(j.dir, datadir.AgentDir), NodeName: j.Name, Server: j.Server, Token: j.Token, Dial: hostnet.DirectDialer().DialContext,
	}
}

// asServer stages the state of a server, and stops the box. It returns the hash of the cluster's CA.
func (j *rejoin) asServer(ctx context.Context) (authority string, err error) {
	key, err := join.PublicKey(j.joinConfig().Dir, false)
	if err != nil {
		return "", err
	}
	j.server.NodeName = j.Name
	return state.Rejoin(ctx, *j.server, j.Staged(), j.was.ServedBy(), membership.Rejoin{NodeKey: key, Stop: func() error { return j.stop(ctx) }})
}

// asAgent stages the state of an agent, and stops the box. own is set if it stays in its cluster.
func (j *rejoin) asAgent(ctx context.Context, own bool) error {
	if own && j.was.ServedBy() == datadir.Server {
		if err := j.leave(ctx); err != nil {
			return err
		}
	}
	if err := join.Again(ctx, j.joinConfig(), filepath.Join(j.Staged(), datadir.AgentDir)); err != nil {
		return err
	}
	return j.stop(ctx)
}

// leave makes the cluster stop counting the box as a server, and keep its Node. A server that runs
// still votes meanwhile, which one of two has to.
func (j *rejoin) leave(ctx context.Context) error {
	leaver, err := membership.NewLeaver(j.dir, j.was, j.owner != nil)
	if err != nil {
		return fmt.Errorf("%w: make this box a server again with `skiff rejoin server` first", err)
	}
	defer leaver.Close()
	at, err := url.Parse(j.Server)
	if err != nil {
		return err
	}
	place, err := leaver.PlaceAt(ctx, net.JoinHostPort(at.Hostname(), cmp.Or(at.Port(), "6443")))
	switch renamed := j.Name != j.was.Node; {
	case errors.Is(err, membership.ErrUntrusted):
		return fmt.Errorf("%w: make this box a server again with `skiff rejoin server` first", err)
	case renamed && err == nil && place.Member:
		return errors.New("this box is a server of the cluster: make it an agent first, and rename it afterwards")
	case renamed && (err == nil || errors.Is(err, membership.ErrNameTaken)):
		return nil // the cluster has nothing that the new node would keep
	case err != nil:
		return err
	}
	removal, err := leaver.Demote(ctx, func() ([]byte, error) {
		if err := join.CheckToken(ctx, j.joinConfig()); err != nil {
			return nil, err
		}
		if err := j.Intend(j.rejoinRequest); err != nil {
			return nil, err
		}
		return join.PublicKey(j.joinConfig().Dir, true)
	})
	if err != nil {
		return err
	}
	j.left, j.notes = place.Member, append(j.notes, removal.Left...)
	if place.Member && len(place.Servers)+len(place.Witnesses) == 2 {
		j.notes = append(j.notes, "The cluster has two servers now, and needs both for quorum: use one, or three for high availability.")
	}
	return nil
}

// dropCredentials removes the administrator's kubeconfig that the former server has written, which names
// this box as the server. A restore of its state writes it again.
func (j *rejoin) dropCredentials() {
	if others, err := pki.HasOthers(j.was.Kubeconfig); j.was.Kubeconfig != "" && err == nil && !others {
		_ = os.Remove(j.was.Kubeconfig) // if it stays, it only does not work
	}
	j.notes = append(j.notes, "That directory has the keys of the cluster's CAs. If this box is trusted less from now on, run on a server: skiff certificate replace-all")
}

// resumeDemotion finishes the change from a server to an agent that was interrupted when the cluster may
// already have removed the server. If that fails, the box starts as the server that it was.
func resumeDemotion(c *cli.Context, dir string) {
	j := &rejoin{}
	if !datadir.Intent(dir, &j.rejoinRequest) || roleOf(dir) != datadir.Server {
		return
	}
	if owner, err := datadir.OwnerOf(dir); err != nil || owner != nil {
		return // the start reports it
	}
	var err error
	if j.replacing, err = beginReplacing(c.Context, dir); err == nil {
		j.service, j.status = nil, initsystem.Status{} // the service is this process
		err = j.run(c.Context)
	}
	if err != nil {
		slog.Error("cannot finish an interrupted `skiff rejoin agent`, run it again", "err", err)
		return
	}
	slog.Info("finished an interrupted `skiff rejoin agent`", "former", j.aside)
}
