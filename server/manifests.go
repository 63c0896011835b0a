package server

import (
	"log/slog"
	"net/http"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"

	"skiff/internal/kube/apiclient"
	"skiff/server/controllers/reconcile"
	"skiff/server/manifests"
	"skiff/server/manifests/fileset"
	"skiff/server/manifests/folder"
)

// makeFiles creates the access to the cluster's manifests and chart archives, and the watch of this server's folders.
func (cp *controlPlane) makeFiles(handler http.Handler) (err error) {
	config := apiclient.InProcess(handler, as("system:skiff:manifests", user.SystemPrivilegedGroup))
	files := &manifests.Cluster{Set: fileset.Set{Store: cp.state.keys.Store()}, IsServer: cp.state.store.IsServer}
	if files.Client, err = kubernetes.NewForConfig(config); err != nil {
		return err
	}
	if files.Dynamic, err = dynamic.NewForConfig(config); err != nil {
		return err
	}
	if files.Metadata, err = metadata.NewForConfig(config); err != nil {
		return err
	}
	cp.folders = folder.New(folder.Config{
		DataDir: cp.cfg.DataDir, Cluster: cp.state.pki.ID(), Server: cp.cfg.NodeName, Set: files.Set,
		SkipManifests: cp.cfg.Disabled("manifests") || cp.cfg.Disabled("controllers"),
		Objects:       manifests.ObjectNames, Applied: manifests.AppliedEarlier(files.Client), Logger: slog.Default(),
	})
	files.Sync, cp.files = cp.folders.Sync, files
	return nil
}

// newManifests returns the controller that applies the cluster's manifests.
func (l leader) newManifests() reconcile.Controller {
	var expected []string
	for _, s := range l.cfg.standardDefinitions() {
		expected = append(expected, s.Resource().Group)
	}
	return manifests.New(manifests.Config{Cluster: l.files, ExpectedGroups: expected, Events: l.events.NewRecorder("manifests"), Logger: slog.Default()})
}
