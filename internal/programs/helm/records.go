package helm

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	releaser "helm.sh/helm/v4/pkg/release"
	release "helm.sh/helm/v4/pkg/release/v1"
	"helm.sh/helm/v4/pkg/storage/driver"
)

// Helm keeps its records in the release's namespace, and this process acts on them as the cluster's administrator.
// Admission keeps that namespace's tenant from writing them, but only once the HelmChart exists. So a record is not
// believed about whose it is, which objects it may delete, and what runs when it is uninstalled.

// records is Helm's storage for one release. Helm reads through Query, except to find a revision that it knows.
type records struct {
	driver.Driver
	c *cluster
	// uninstalling is set while the hooks of records can run.
	uninstalling bool
	// installed is the time of the release's first revision, zero if there is none.
	installed time.Time
}

// Query implements driver.Queryor.
func (r *records) Query(labels map[string]string) ([]releaser.Releaser, error) {
	all, err := r.Driver.Query(labels)
	for _, one := range all {
		record, want := one.(*release.Release), r.c.release
		record.Name, record.Namespace = want.Name, want.Namespace
		r.installed = record.Info.FirstDeployed
		if digest := deleteHooksDigest(record); r.uninstalling && digest != "" && digest != want.DeleteHooks {
			record.Hooks = nil
			r.c.warnings.HandleWarningHeader(0, "", "hooks for the deletion are left out in revisions where they differ from those that Skiff last deployed")
		}
	}
	return all, err
}

// Create implements driver.Creator. Helm calls it with the rendered chart, before it writes any of its objects.
func (r *records) Create(key string, record releaser.Releaser) error {
	if err := r.c.checkLookups(record.(*release.Release)); err != nil {
		return err
	}
	return r.Driver.Create(key, record)
}

// deleteHooksDigest identifies the hooks that run when a release is uninstalled. It is "" if there are none.
func deleteHooksDigest(r *release.Release) string {
	var hooks []release.Hook
	for _, h := range r.Hooks {
		if slices.Contains(h.Events, release.HookPreDelete) || slices.Contains(h.Events, release.HookPostDelete) {
			hooks = append(hooks, *h)
			hooks[len(hooks)-1].LastRun = release.HookExecution{}
		}
	}
	if hooks == nil {
		return ""
	}
	text, _ := json.Marshal(hooks) // plain data
	return fmt.Sprintf("%x", sha256.Sum256(text))
}
