package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"
	"k8s.io/apimachinery/pkg/util/duration"

	"skiff/server/cluster/carotation"
)

func certificateCommand() *cli.Command {
	rotate := append(adminFlags(),
		&cli.BoolFlag{Name: "finish", Usage: "stop trusting the old CAs, once all servers and nodes are up to date"},
		&cli.BoolFlag{Name: "force", Usage: "with --finish: continue even if that locks out servers or nodes"},
	)
	subcommands := []*cli.Command{
		{Name: "status", Usage: "show certificates, and the progress of a CA rotation", UsageText: "skiff certificate status", Flags: adminFlags(), Action: showCertificates},
		{Name: "rotate-ca", Usage: "replace all CAs step by step, without downtime; after a theft, use replace-all", UsageText: "skiff certificate rotate-ca [--finish [--force]]", Flags: rotate, Action: rotateAuthorities},
		replaceAllCommand(),
	}
	return &cli.Command{
		Name: "certificate", Usage: "show certificates, and replace the cluster's CAs",
		UsageText:   "skiff certificate status\nskiff certificate rotate-ca\nskiff certificate rotate-ca --finish\nskiff certificate replace-all",
		Subcommands: subcommands, Action: unknownSubcommand("certificate", subcommands),
	}
}

func showCertificates(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	client, err := adminClient(c)
	if err != nil {
		return err
	}
	answer, err := ask(c.Context, client.Discovery().RESTClient().Get().AbsPath(carotation.Path))
	if err != nil {
		return apiError("certificate status", err)
	}
	return printAuthorities(c, "certificate status", answer)
}

func rotateAuthorities(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	step := carotation.Request{Finish: c.Bool("finish"), Force: c.Bool("force")}
	if step.Force && !step.Finish {
		return usagef("force: requires --finish")
	}
	client, err := adminClient(c)
	if err != nil {
		return err
	}
	request, err := json.Marshal(step)
	if err != nil {
		return err
	}
	answer, err := ask(c.Context, client.Discovery().RESTClient().Post().AbsPath(carotation.Path).Body(request))
	if err != nil {
		return apiError("certificate rotate-ca", err)
	}
	return printAuthorities(c, "certificate rotate-ca", answer)
}

func printAuthorities(c *cli.Context, command string, answer []byte) error {
	var status carotation.StatusResponse
	if err := json.Unmarshal(answer, &status); err != nil {
		return fmt.Errorf("%s: cannot read the server's answer: %w", command, err)
	}
	return writeAuthorities(c.App.Writer, status, time.Now())
}

// phases describes the phases of a CA rotation.
var phases = map[carotation.Phase]string{
	"":                  "The CAs have never been replaced.",
	carotation.Trusting: "The CAs are being replaced: the servers are starting to trust the new ones.",
	carotation.Signing:  "The new CAs sign all certificates; the old ones are still trusted. Once all servers and nodes are up to date, run: skiff certificate rotate-ca --finish",
	carotation.Retired: "The CAs have been replaced, and all earlier join tokens are invalid. The old signing key for service account tokens is accepted for 25 hours after that, " +
		"and the encryption keys for Secrets and the backup passphrase are unchanged. If a server's disk was stolen, run: skiff certificate replace-all",
	carotation.Preparing: "All keys are being replaced, but the old ones are still accepted. To see why, run: skiff certificate replace-all",
	carotation.Locking:   "All keys are being replaced, and no tokens are accepted until then. To see why, run: skiff certificate replace-all",
	carotation.Replaced:  "All keys have been replaced, and the old ones are no longer accepted.",
}

func writeAuthorities(w io.Writer, s carotation.StatusResponse, now time.Time) error {
	fmt.Fprintln(w, phases[s.Phase])
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	if s.Phase != "" {
		fmt.Fprintln(table, "\nMEMBER\tUP TO DATE")
		for _, all := range []struct {
			what string
			of   map[string]bool
		}{{"server", s.Servers}, {"node", s.Nodes}} {
			for _, name := range slices.Sorted(maps.Keys(all.of)) {
				fmt.Fprintf(table, "%s %s\t%s\n", all.what, name, map[bool]string{true: "yes", false: "not yet"}[all.of[name]])
			}
		}
		if err := table.Flush(); err != nil {
			return err
		}
	}
	fmt.Fprintln(table, "\nCERTIFICATE\tEXPIRES\tCA")
	for _, leaf := range s.Certificates {
		fmt.Fprintf(table, "%s\tin %s\t%s\n", leaf.Name, duration.HumanDuration(leaf.Until.Sub(now)), leaf.Authority)
	}
	return table.Flush()
}
