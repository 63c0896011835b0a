// Command operator is a small operator made with controller-runtime. For each Sign, it maintains a
// config map with the same name. It has webhooks for defaults, validation and conversion, and elects
// a leader.
package main

import (
	"errors"
	"fmt"
	"os"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"
)

func main() {
	ctrl.SetLogger(klog.Background())
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	addToScheme(scheme.Scheme)
	manager, err := ctrl.NewManager(ctrl.GetConfigOrDie(), ctrl.Options{LeaderElection: true, LeaderElectionID: "signs", HealthProbeBindAddress: ":8081"})
	if err != nil {
		return err
	}
	pod, err := os.Hostname()
	if err != nil {
		return err
	}
	p := &painter{Client: manager.GetClient(), events: manager.GetEventRecorder("signs"), pod: pod}
	if err := errors.Join(
		addWebhooks(manager),
		manager.AddReadyzCheck("webhooks", manager.GetWebhookServer().StartedChecker()),
		ctrl.NewControllerManagedBy(manager).For(&signV1{}).Owns(&corev1.ConfigMap{}).Complete(p),
	); err != nil {
		return err
	}
	return manager.Start(ctrl.SetupSignalHandler())
}
