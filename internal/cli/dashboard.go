package cli

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"
	"rsc.io/qr"

	"skiff/server/auth/authn"
	"skiff/server/dashboard"
)

func dashboardCommand() *cli.Command {
	return &cli.Command{
		Name:      "dashboard",
		Usage:     "print a link and a QR code that sign a browser in to the dashboard",
		UsageText: "skiff dashboard [--for 12h]",
		Description: `The link works once, within five minutes. The browser gets the permissions of the kubeconfig's user for a while,
but not its key.`,
		Flags:  append(adminFlags(), &cli.StringFlag{Name: "for", Usage: "how long the browser stays signed in, at most 7d (default: 12h)"}),
		Action: runDashboard,
	}
}

func runDashboard(c *cli.Context) error {
	lifetime, err := span(c, "for", "12h")
	if err := cmp.Or(noArguments(c), err); err != nil {
		return err
	}
	if lifetime > 7*24*time.Hour {
		return usagef("for: a browser can stay signed in for at most 7d")
	}
	cfg, err := adminConfig(c)
	if err != nil {
		return err
	}
	_ = rest.LoadTLSFiles(cfg) // then there is no certificate
	pair, err := tls.X509KeyPair(cfg.CertData, cfg.KeyData)
	if err != nil || cfg.Impersonate.UserName != "" {
		return fmt.Errorf("dashboard: a link needs a kubeconfig with its user's client certificate; open %s/ui/ and sign in there", cfg.Host)
	}
	var link dashboard.Link
	if link.Token, err = authn.Prove(pair, time.Now().Add(lifetime)); err != nil {
		return fmt.Errorf("dashboard: %w", err)
	}
	if err := askJSON(c, dashboard.LinkPath, nil, link, &link); apierrors.IsNotFound(err) {
		return errors.New("dashboard: this server has none; remove dashboard from its setting disable")
	} else if err != nil {
		return err
	}
	fmt.Fprintf(c.App.Writer, "%s\n%s\n\nThis signs one browser in as %s, within %.0f minutes.\nThe browser warns about the certificate until it has the cluster's CA, which the page offers.\n",
		drawQR(link.URL, isTerminal(c.App.Writer)), link.URL, pair.Leaf.Subject.CommonName, dashboard.LinkLifetime.Minutes())
	return nil
}

// drawQR draws the light modules, two in each character. Colors make that right on a light terminal as well.
func drawQR(text string, colors bool) string {
	code, err := qr.Encode(text, qr.L)
	if err != nil {
		return "" // the link still works
	}
	const margin = 3
	var b strings.Builder
	for y := -margin; y < code.Size+margin; y += 2 {
		line := ""
		for x := -margin; x < code.Size+margin; x++ {
			line += map[[2]bool]string{{false, false}: "█", {false, true}: "▀", {true, false}: "▄", {true, true}: " "}[[2]bool{code.Black(x, y), code.Black(x, y+1)}]
		}
		if colors {
			line = "\x1b[97;40m" + line + "\x1b[0m"
		}
		b.WriteString(line + "\n")
	}
	return b.String()
}
