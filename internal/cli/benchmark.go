package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/urfave/cli/v2"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/internal/cli/cis"
	"skiff/internal/files/datadir"
)

// benchmarkFlags returns the flags of `skiff check --cis`.
func benchmarkFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "cis", Usage: "check the running cluster against the CIS Kubernetes Benchmark " + cis.Version},
		&cli.StringFlag{Name: flagKubeconfig, Usage: "administrator's kubeconfig for --cis (default: KUBECONFIG, or that of the server in data-dir)"},
		&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "output format of --cis: json (default: text)"},
	}
}

func runBenchmark(c *cli.Context) error {
	output := c.String("output")
	if output != "" && output != "json" {
		return usagef("output: unknown format %q, expected json; omit it for text", output)
	}
	if os.Geteuid() != 0 {
		return errors.New("skiff check --cis needs root: it reads the server's files; run it with sudo")
	}
	target, err := benchmarkTarget(c)
	if err != nil {
		return err
	}
	if err := target.Open(c.Context).Check(); err != nil {
		return apiError("check --cis", err)
	}
	results := cis.Run(c.Context, target)
	if output == "json" {
		enc := json.NewEncoder(c.App.Writer)
		enc.SetIndent("", "  ")
		if err := enc.Encode(results); err != nil {
			return fmt.Errorf("write the results: %w", err)
		}
	} else {
		cis.Print(c.App.Writer, results)
	}
	if !cis.Passed(results) {
		return exitCode(exitFailure)
	}
	return nil
}

func benchmarkTarget(c *cli.Context) (*cis.Target, error) {
	dir, err := dataDir(c)
	if err != nil {
		return nil, err
	}
	// Without the files of a server, controls would pass that find no fault with them.
	m, err := datadir.ReadMarker(dir)
	if err != nil {
		return nil, err
	}
	if m == nil || m.ServedBy() != datadir.Server {
		return nil, fmt.Errorf("data-dir: %s does not belong to a server: run this on a server, or name its directory", dir)
	}
	config, err := adminConfig(c)
	if err != nil {
		return nil, err
	}
	config.QPS = -1
	config.WarningHandler = rest.NoWarnings{} // the benchmark creates pods that trigger warnings
	t := &cis.Target{DataDir: dir, Kubeconfig: serverKubeconfig(c), ConfigFile: c.String(flagConfig), Config: config}
	t.Client, err = kubernetes.NewForConfig(config)
	return t, err
}
