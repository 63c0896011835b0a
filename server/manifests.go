package server

import (
	"log/slog"
	"net/http"
	"path/filepath"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/clock"

	"skiff/internal/apiclient"
	"skiff/server/manifests"
	"skiff/server/reconcile"
)

// newManifests returns the controller that applies the manifests in the data directory.
func (l leader) newManifests(handler http.Handler) (reconcile.Controller, error) {
	config := apiclient.InProcess(handler, as("system:skiff:manifests", user.SystemPrivilegedGroup))
	clientset, err := kubernetes.NewForConfig(config)
	if err != nil {
		return reconcile.Controller{}, err
	}
	objects, err := dynamic.NewForConfig(config)
	if err != nil {
		return reconcile.Controller{}, err
	}
	var expected []string
	for _, s := range l.cfg.standardDefinitions() {
		expected = append(expected, s.Resource().Group)
	}
	return manifests.New(manifests.Config{
		Dir: filepath.Join(l.cfg.DataDir, "manifests"), Server: l.cfg.NodeName, ExpectedGroups: expected,
		Client: clientset, Dynamic: objects,
		Events: l.events.NewRecorder("manifests"), Clock: clock.RealClock{}, Logger: slog.Default(),
	}), nil
}
