package helm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"helm.sh/helm/v4/pkg/action"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/kube"
	"helm.sh/helm/v4/pkg/release/common"
	release "helm.sh/helm/v4/pkg/release/v1"
	"helm.sh/helm/v4/pkg/storage/driver"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/cli-runtime/pkg/resource"

	"skiff/internal/protocol/helmchart"
)

const (
	// maxHistory is the default of Helm's command line.
	maxHistory = 10
	// interrupted is the description of a revision whose upgrade has not ended. It has not failed by itself,
	// so the failure policy does not apply.
	interrupted = "Upgrade was interrupted"
)

// step brings a release to the chart in an archive.
type step func(ctx context.Context, archive []byte, values map[string]any) (any, error)

// deploy installs or upgrades the release, unless it is up to date.
func (c *cluster) deploy(ctx context.Context) (*helmchart.Revision, error) {
	last, err := c.last()
	if err != nil {
		return nil, err
	}
	if last != nil && last.Info.Status == common.StatusDeployed && last.Labels[helmchart.HashLabel] == c.release.Hash() {
		return revisionOf(last, c.release.DeleteHooks), nil // the record may be forged
	}
	next, reason := c.plan(last)
	if next == nil {
		return nil, helmchart.Fail("Aborted", "the release is %s, and failurePolicy is abort: change that, or use `helm rollback`. %s", last.Info.Status, last.Info.Description)
	}
	values, err := mergeValues(c.release)
	if err != nil {
		return nil, err
	}
	archive, err := fetch(ctx, &c.release.Source, c.openStatic, c.dial)
	if err != nil {
		return nil, failed("DownloadFailed", err)
	}
	deployed, err := next(ctx, archive, values)
	if apierrors.IsNotFound(err) && strings.Contains(err.Error(), "namespaces") {
		err = fmt.Errorf("%w; create it, or set spec.createNamespace", err)
	}
	if err != nil {
		return nil, failed(reason, cmp.Or(c.lookups.refused, err))
	}
	rendered := deployed.(*release.Release)
	return revisionOf(rendered, deleteHooksDigest(rendered)), nil
}

// plan returns the step after a revision, which may be nil, and the reason for its failures. There is
// no step if the user has to decide.
func (c *cluster) plan(last *release.Release) (step, string) {
	if last == nil || last.Info.Status == common.StatusUninstalled {
		return c.install, "InstallFailed"
	}
	switch status, policy := last.Info.Status, c.failurePolicy(); {
	case status == common.StatusDeployed, last.Info.Description == interrupted, isInterruptedUpgrade(status), policy == "retry":
		return c.upgrade, "UpgradeFailed"
	case policy == "reinstall":
		return c.reinstall, "InstallFailed"
	}
	return nil, ""
}

// failurePolicy only returns reinstall for a release that has worked if the user has asked for it: that stops its
// pods and deletes its Secrets, and a typo or a webhook that is down is enough to fail an upgrade.
func (c *cluster) failurePolicy() string {
	if c.release.FailurePolicy != "" {
		return c.release.FailurePolicy
	}
	history, err := c.helm.Releases.History(c.release.Name)
	if err == nil && !c.release.HasWorked && len(history) == 1 && history[0].(*release.Release).Version == 1 {
		return "reinstall" // only the first installation was tried
	}
	return "retry"
}

func isInterruptedUpgrade(s common.Status) bool {
	return s == common.StatusPendingUpgrade || s == common.StatusPendingRollback || s == common.StatusSuperseded
}

// last returns the latest revision, nil if there is none.
func (c *cluster) last() (*release.Release, error) {
	last, err := c.helm.Releases.Last(c.release.Name)
	if errors.Is(err, driver.ErrReleaseNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read the release: %w", err)
	}
	return last.(*release.Release), nil
}

func revisionOf(r *release.Release, deleteHooks string) *helmchart.Revision {
	return &helmchart.Revision{Namespace: r.Namespace, Revision: r.Version, Chart: r.Chart.Name(), Version: r.Chart.Metadata.Version, DeleteHooks: deleteHooks}
}

func newInstall(helm *action.Configuration, r *helmchart.Release) *action.Install {
	i := action.NewInstall(helm)
	i.ReleaseName, i.Namespace, i.CreateNamespace, i.Replace = r.Name, r.Namespace, r.CreateNamespace, true
	i.Timeout, i.WaitStrategy, i.TakeOwnership = r.Timeout, kube.HookOnlyStrategy, r.TakeOwnership
	i.ServerSideApply = r.ServerSide != "false"
	i.ForceConflicts = r.ForceConflicts && i.ServerSideApply
	i.Labels = map[string]string{helmchart.HashLabel: r.Hash()}
	return i
}

// prepare loads the chart that is rendered next, as a revision of the release.
func (c *cluster) prepare(archive []byte, values map[string]any, upgrade bool) (*chart.Chart, error) {
	loaded, err := load(archive)
	c.lookups.expected = sync.OnceValue(func() []string {
		next := &release.Release{Name: c.release.Name, Namespace: c.release.Namespace, Version: 1, Chart: loaded, Config: values}
		if last, _ := c.last(); upgrade && last != nil {
			next.Version = last.Version + 1
		}
		_, paths, _ := c.renderBlind(next, upgrade) // none after an error
		return paths
	})
	return loaded, err
}

func (c *cluster) install(ctx context.Context, archive []byte, values map[string]any) (any, error) {
	chart, err := c.prepare(archive, values, false)
	if err != nil {
		return nil, err
	}
	return newInstall(c.helm, c.release).RunWithContext(ctx, chart, values)
}

func (c *cluster) upgrade(ctx context.Context, archive []byte, values map[string]any) (any, error) {
	chart, err := c.prepare(archive, values, true)
	if err != nil {
		return nil, err
	}
	last, err := c.last()
	if err != nil || last == nil {
		return nil, cmp.Or(err, driver.ErrReleaseNotFound)
	}
	// Helm takes other states for the work of another process.
	if status := last.Info.Status; status != common.StatusDeployed && status != common.StatusFailed {
		last.SetStatus(common.StatusFailed, interrupted)
		if err := c.helm.Releases.Update(last); err != nil {
			return nil, err
		}
	}
	r, u := c.release, action.NewUpgrade(c.helm)
	u.Namespace, u.Timeout, u.WaitStrategy, u.TakeOwnership = r.Namespace, r.Timeout, kube.HookOnlyStrategy, r.TakeOwnership
	u.ResetValues, u.MaxHistory, u.ServerSideApply = true, maxHistory, r.ServerSide
	u.ForceConflicts = r.ForceConflicts && (r.ServerSide == "true" || r.ServerSide == "auto" && last.ApplyMethod == string(release.ApplyMethodServerSideApply))
	u.Labels = map[string]string{helmchart.HashLabel: r.Hash()}
	return u.RunWithContext(ctx, r.Name, chart, values)
}

// reinstall only removes the release if the chart can take its place.
func (c *cluster) reinstall(ctx context.Context, archive []byte, values map[string]any) (any, error) {
	if err := c.rehearse(ctx, archive); err != nil {
		return nil, fmt.Errorf("the failed release stays until the chart or its values are corrected: %w", err)
	}
	if err := c.uninstall(); err != nil {
		return nil, err
	}
	return c.install(ctx, archive, values)
}

// rehearse returns an error if the chart cannot be rendered, or has objects that would be invalid as new ones.
func (c *cluster) rehearse(ctx context.Context, archive []byte) error {
	values, _ := mergeValues(c.release) // a copy of what has been merged before
	chart, err := c.prepare(archive, values, false)
	if err != nil {
		return err
	}
	install := newInstall(c.helm, c.release)
	install.DryRunStrategy = action.DryRunServer
	rendered, err := install.RunWithContext(ctx, chart, values)
	if isUnserved(err) && len(chart.CRDObjects()) > 0 {
		return nil // a dry run does not create them
	} else if err != nil {
		return err
	}
	if err := c.checkLookups(rendered.(*release.Release)); err != nil {
		return err
	}
	objects, err := c.helm.KubeClient.Build(strings.NewReader(rendered.(*release.Release).Manifest), false)
	for _, o := range objects {
		_, err := resource.NewHelper(o.Client, o.Mapping).DryRun(true).WithFieldValidation("Strict").Create(o.Namespace, true, o.Object)
		if isRejection(err) {
			return err
		}
	}
	return err
}

// isRejection reports whether the creation of an object would also fail after the release is removed. Until
// then, its own objects hold names, addresses, ports and quota, and they may be what a webhook objects to.
func isRejection(err error) bool {
	if !apierrors.IsInvalid(err) && !apierrors.IsBadRequest(err) && !apierrors.IsForbidden(err) && !apierrors.IsInternalError(err) {
		return false
	}
	return !slices.ContainsFunc([]string{"already allocated", "exceeded quota", "webhook"}, func(text string) bool { return strings.Contains(err.Error(), text) })
}

func (c *cluster) uninstall() error {
	c.records.uninstalling = true
	defer func() { c.records.uninstalling = false }()
	u := action.NewUninstall(c.helm)
	u.Timeout, u.WaitStrategy, u.DeletionPropagation = c.release.Timeout, kube.StatusWatcherStrategy, "background"
	if _, err := u.Run(c.release.Name); err != nil && !errors.Is(err, driver.ErrReleaseNotFound) {
		return failed("UninstallFailed", err)
	}
	return nil
}
