// Command certmanager runs cert-manager's controller, webhook or CA injector, as its first argument
// says. Their own main packages are in modules that are not published, so this one starts them from
// the packages of the main module. It takes the flags that the chart sets.
//
// The module's path is below cert-manager's, because the webhook is in an internal package.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/spf13/pflag"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/cert-manager/cert-manager/internal/webhook"
	"github.com/cert-manager/cert-manager/pkg/webhook/options"
)

func main() {
	ctrl.SetLogger(klog.Background())
	components := map[string]func(context.Context, *pflag.FlagSet) error{"controller": runController, "webhook": runWebhook, "cainjector": runInjector}
	if len(os.Args) < 2 || components[os.Args[1]] == nil {
		fmt.Fprintln(os.Stderr, "usage: certmanager controller|webhook|cainjector FLAGS...")
		os.Exit(2)
	}
	flags := pflag.NewFlagSet(os.Args[1], pflag.ExitOnError)
	flags.ParseErrorsAllowlist.UnknownFlags = true // those for logs and ACME
	if err := components[os.Args[1]](ctrl.SetupSignalHandler(), flags); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runWebhook(ctx context.Context, flags *pflag.FlagSet) error {
	config, err := options.NewWebhookConfiguration()
	if err != nil {
		return err
	}
	options.AddConfigFlags(flags, config)
	if err := flags.Parse(os.Args[2:]); err != nil {
		return err
	}
	server, err := webhook.NewCertManagerWebhookServer(ctrl.Log, *config)
	if err != nil {
		return err
	}
	return server.Run(ctx)
}
