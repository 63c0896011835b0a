package server

import (
	"context"
	"os"
	"path/filepath"

	"skiff/internal/files/datadir"
	"skiff/internal/host/memory"
	"skiff/internal/host/mounts"
	"skiff/internal/programs"
	"skiff/internal/protocol/helmchart"
	"skiff/server/controllers/definitions"
	"skiff/server/controllers/helm"
)

// makeChartsDir creates the directory that users copy archives to. Only they need it.
func (c *Config) makeChartsDir() {
	dir := filepath.Join(c.DataDir, datadir.StaticDir, "charts")
	if !c.Disabled("helm-controller") && mounts.CheckPresent(dir) == nil {
		_ = os.MkdirAll(dir, 0o700)
	}
}

// hasOwnHelmDefinition reports whether Skiff has installed the definition of HelmCharts.
func (cp *controlPlane) hasOwnHelmDefinition(ctx context.Context) bool {
	d, err := cp.crds.Load(ctx, helmchart.Charts.GroupResource().String())
	return err != nil || d == nil || definitions.IsOwn(d) // in doubt, objects are restricted
}

// helm returns what runs Helm, nil if the controller is disabled.
func (l leader) helm() helm.Helm {
	if l.cfg.Disabled("helm-controller") {
		return nil
	}
	return &helm.Process{
		API: l.api, BoxMemory: memory.Total(),
		Kubectl: func() (string, error) {
			memory.ReleaseAfterWork()
			dir, err := programs.Stage(filepath.Join(l.cfg.DataDir, "bin"), programs.Kubectl)
			return filepath.Join(dir, programs.Kubectl), err
		},
		Static: l.files,
	}
}
