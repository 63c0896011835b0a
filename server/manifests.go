package server

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"

	"skiff/internal/files/datadir"
	"skiff/internal/host/memory"
	"skiff/internal/host/mounts"
	"skiff/internal/kube/apiclient"
	"skiff/internal/programs"
	"skiff/internal/protocol/compose"
	"skiff/internal/protocol/helmchart"
	"skiff/proxy/lb"
	"skiff/server/controllers/definitions"
	"skiff/server/controllers/helm"
	"skiff/server/controllers/reconcile"
	"skiff/server/manifests"
	"skiff/server/manifests/application"
	"skiff/server/manifests/fileset"
	"skiff/server/manifests/folder"
)

// makeFiles creates the access to the cluster's manifests and chart archives, and the watch of this server's folders.
func (cp *controlPlane) makeFiles() (err error) {
	own := apiclient.InProcess(cp.handler(), as("system:skiff:manifests", user.SystemPrivilegedGroup))
	files := &manifests.Cluster{Set: fileset.Set{Store: cp.state.Keys.Store()}, IsServer: cp.state.Store.IsServer}
	if files.Client, err = kubernetes.NewForConfig(own); err != nil {
		return err
	}
	if files.Dynamic, err = dynamic.NewForConfig(own); err != nil {
		return err
	}
	if files.Metadata, err = metadata.NewForConfig(own); err != nil {
		return err
	}
	cp.applications = &application.Converter{
		Run: cp.runCompose, Client: files.Client, Server: cp.cfg.NodeName, DataDir: cp.cfg.DataDir, IsServer: files.IsServer, Listeners: lb.Listeners,
	}
	cp.folders = folder.New(folder.Config{
		DataDir: cp.cfg.DataDir, Cluster: cp.state.PKI.ID(), Server: cp.cfg.NodeName, Set: files.Set,
		SkipManifests: cp.cfg.Disabled.Manifests,
		Objects:       manifests.ObjectNames, Applied: manifests.AppliedEarlier(files.Client), Logger: slog.Default(),
		Applications: cp.applications, Try: files.Try,
	})
	files.Sync, files.Confirm, cp.files = cp.folders.Sync, cp.folders.Confirm, files
	return nil
}

func (cp *controlPlane) runCompose(ctx context.Context, request compose.Request, read compose.Reader) (*compose.Result, error) {
	defer memory.ReleaseAfterWork()
	program, err := programs.OnDemand(cp.cfg.DataDir, programs.Compose)()
	if err != nil {
		return nil, err
	}
	return compose.Run(ctx, program, request, read)
}

// runManifests applies the cluster's manifests until ctx ends.
func (l *leader) runManifests(ctx context.Context) error {
	var expected []string
	for _, s := range l.cfg.StandardDefinitions() {
		expected = append(expected, s.Resource().Group)
	}
	c := manifests.New(manifests.Config{Cluster: l.files, ExpectedGroups: expected, Events: l.events.NewRecorder("manifests"), Logger: slog.Default()})
	return reconcile.Run(ctx, reconcile.Config{Logger: slog.Default(), Metrics: l.controllerMetrics, StartInformers: l.startInformers}, []reconcile.Controller{c})
}

// makeChartsDir creates the directory that users copy archives to. Only they need it.
func makeChartsDir(c *Config) {
	dir := filepath.Join(c.DataDir, datadir.StaticDir, "charts")
	if !c.Disabled.Helm && mounts.CheckPresent(dir) == nil {
		_ = os.MkdirAll(dir, 0o700)
	}
}

// hasOwnHelmDefinition reports whether Skiff has installed the definition of HelmCharts.
func (cp *controlPlane) hasOwnHelmDefinition(ctx context.Context) bool {
	d, err := cp.crds.Load(ctx, helmchart.Charts.GroupResource().String())
	return err != nil || d == nil || definitions.IsOwn(d) // in doubt, objects are restricted
}

// helm returns what runs Helm, nil if the controller is disabled.
func (l *leader) helm() helm.Helm {
	if l.cfg.Disabled.Helm {
		return nil
	}
	return &helm.Process{
		API: l.api, BoxMemory: memory.Total(),
		Kubectl: func() (string, error) {
			memory.ReleaseAfterWork()
			return programs.OnDemand(l.cfg.DataDir, programs.Kubectl)()
		},
		Static: l.files,
	}
}
