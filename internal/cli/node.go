package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/client-go/kubernetes"

	"skiff/server/cluster/membership"
)

func nodeCommand() *cli.Command {
	subcommands := []*cli.Command{
		{Name: "list", Usage: "list the servers and their state", UsageText: "skiff node list", Flags: adminFlags(), Action: listServers},
		{Name: "remove", Usage: "remove a server and its node from the cluster for good", UsageText: "skiff node remove NAME", Flags: adminFlags(), Action: removeServer},
	}
	return &cli.Command{
		Name: "node", Usage: "list and remove the cluster's servers",
		UsageText:   "skiff node list\nskiff node remove NAME",
		Subcommands: subcommands, Action: unknownSubcommand("node", subcommands),
	}
}

func listServers(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	client, err := adminClient(c)
	if err != nil {
		return err
	}
	list, err := askServers(c, client, "node list")
	if err != nil {
		return err
	}
	return writeServers(c.App.Writer, list, time.Now())
}

// askServers returns the cluster's servers. what is the command, for errors.
func askServers(c *cli.Context, client kubernetes.Interface, what string) ([]membership.Member, error) {
	answer, err := ask(c.Context, client.Discovery().RESTClient().Get().AbsPath(membership.Path))
	if err != nil {
		return nil, apiError(what, err)
	}
	var list []membership.Member
	if err := json.Unmarshal(answer, &list); err != nil {
		return nil, fmt.Errorf("%s: cannot read the server's answer: %w", what, err)
	}
	return list, nil
}

// writeServers writes a table, in the order in which the servers joined.
func writeServers(w io.Writer, list []membership.Member, now time.Time) error {
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "NAME\tADDRESS\tROLE\tSEEN\tBEHIND")
	leads := slices.ContainsFunc(list, func(s membership.Member) bool { return s.Leader && s.Reachable })
	for _, s := range list {
		role, seen, behind := "standby", "unknown", "unknown"
		switch {
		case s.Witness && s.Voter:
			role = "witness"
		case s.Witness:
			role = "standby witness"
		case s.Leader:
			role = "leader"
		case s.Voter:
			role = "voter"
		case s.External:
			role = "server"
		}
		switch {
		case s.Reachable:
			seen = "now"
		case !s.LastSeen.IsZero():
			seen = duration.HumanDuration(now.Sub(s.LastSeen)) + " ago"
		}
		if s.Reachable && leads && !s.External {
			behind = strconv.FormatUint(s.Behind, 10)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", s.ID, s.Address, role, seen, behind)
	}
	return table.Flush()
}

func removeServer(c *cli.Context) error {
	if c.Args().Len() != 1 {
		return usagef("skiff node remove takes one server; `skiff node list` lists them")
	}
	client, err := adminClient(c)
	if err != nil {
		return err
	}
	name := c.Args().First()
	if err := warnOfVolumes(c, client, name); err != nil {
		return err
	}
	answer, err := ask(c.Context, client.Discovery().RESTClient().Delete().AbsPath(membership.Path, name))
	if err != nil {
		return apiError("node remove", err)
	}
	var removal membership.Removal
	if len(answer) > 0 { // earlier versions respond with no content
		if err := json.Unmarshal(answer, &removal); err != nil {
			return fmt.Errorf("node remove: cannot read the server's answer: %w", err)
		}
	}
	also := ""
	if removal.Node {
		also = ", and its node was deleted"
	}
	fmt.Fprintf(c.App.Writer, "%s is no longer a server of the cluster%s. If the box still exists, its volumes are still there: `skiff rejoin` on it brings it back as a server or an agent.\n", name, also)
	for _, left := range removal.Left {
		fmt.Fprintln(c.App.Writer, left)
	}
	return nil
}
