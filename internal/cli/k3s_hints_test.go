package cli

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestK3sHints(t *testing.T) {
	for _, c := range []struct{ config, args, variable, want string }{
		{config: "cluster-init: true", want: `unknown key "cluster-init" (k3s); not needed: other servers can join every server`},
		{config: "https-listen-port: 7443", want: "use `--https-port`"},
		{config: "tls-san+: [a]", want: "use `--tls-san`"},
		{config: "kubelet-arg: [max-pods=200, fail-swap-on=false, pods-per-core=2]", want: "use `--max-pods 200`; fail-swap-on: not needed: a box may always have swap space; pods-per-core: Skiff has no such setting"},
		{config: "disable: [dns, traefik]", want: "disable: unknown component \"traefik\" (k3s); use `--disable ingress`"},
		{config: "disable: [traefik, dsn]", want: `unknown component "dsn", use dns`},
		{config: "datastore-endpoint: mysql://a:b@tcp(db)/k3s", want: "uses no SQL database"},
		{config: "cluster-dsn: 10.43.0.10", want: "did you mean cluster-dns?"},
		{args: "--write-kubeconfig-mode 644", want: "unknown flag --write-kubeconfig-mode (k3s); only root can read"},
		{args: "--kube-apiserver-arg oidc-client-id=a --kube-apiserver-arg=event-ttl=2h", want: "use `--oidc-client-id a`; use `--event-ttl 2h`"},
		{args: "--kubelet-arg", want: "use the kubelet's flag itself"},
		{args: "--feature-gates a=true", want: "feature gates are fixed"},
		{args: "-t secret", want: "use `--token`"},
		{args: "--disable coredns", want: "use `--disable dns`"},
		{args: "--overlay wireguard-native", want: "use `wireguard`"},
		{args: "--token K10" + strings.Repeat("a", 64) + "::server:secret", want: "token: this value is for k3s; `skiff token create`"},
		{variable: "SKIFF_URL", want: "unknown variable SKIFF_URL; use SKIFF_SERVER"},
		{variable: "SKIFF_KUBECONFIG_MODE", want: "only root can read"},
	} {
		t.Run(c.config+c.args+c.variable, func(t *testing.T) {
			dir := t.TempDir()
			config := filepath.Join(dir, "config.yaml")
			// The invalid domain keeps a server from starting if the case itself is accepted.
			if err := os.WriteFile(config, []byte(c.config+"\ncluster-domain: _\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			if c.variable != "" {
				t.Setenv(c.variable, "x")
			}
			args := append([]string{"skiff", "server", "--config", config, "--data-dir", filepath.Join(dir, "data")}, strings.Fields(c.args)...)
			if err := newApp(io.Discard, io.Discard).Run(args); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %s", err, c.want)
			}
		})
	}
}
