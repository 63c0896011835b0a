package api

import (
	"context"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/server/api/discovery"
)

// Installer installs the resources that are defined at run time. The server calls it before it
// looks for them, so that a request never finds an older state than the store has.
type Installer interface {
	// Sync applies the changes that this server's store has.
	Sync(ctx context.Context) error
	// Confirm is like Sync, but first waits for the cluster's latest state, which this server may not
	// have received yet.
	Confirm(ctx context.Context) error
	// Reserved reports whether a group cannot have such resources.
	Reserved(group string) bool
}

// syncRoutes brings the routes up to date if the request depends on resources that come and go. With
// an older schema than another server has, this one would silently drop new fields.
func (c *call) syncRoutes() error {
	installer := c.s.cfg.Installer
	if installer == nil || c.proxy != nil || !c.dependsOn(installer) {
		return nil
	}
	if err := installer.Sync(c.ctx); err != nil {
		return err
	}
	// Like other reads, these are answered without a quorum. But clients take 404 to mean that an object
	// is gone, and delete its dependents.
	mayBeStale := !c.info.IsResourceRequest || isRead(c.info.Verb) && c.requested() != nil
	if mayBeStale && c.values.Get("resourceVersion") == "0" {
		return nil
	}
	if err := installer.Confirm(c.ctx); !mayBeStale {
		return err
	}
	return nil
}

// dependsOn reports whether the installer's resources can change the response.
func (c *call) dependsOn(installer Installer) bool {
	if c.info.IsResourceRequest {
		e := c.requested()
		return strings.Contains(c.info.APIGroup, ".") && (e == nil && !installer.Reserved(c.info.APIGroup) || e != nil && e.res.Lifetime != nil)
	}
	if doc, ok := discovery.Path(c.info.Path); ok {
		return !doc.Legacy && (doc.Group == "" || !installer.Reserved(doc.Group))
	}
	return c.info.Path == "/" || strings.HasPrefix(c.info.Path, "/openapi/")
}

// target returns the type of the endpoint's request bodies.
func (e *endpoint) target() target {
	return target{gvk: e.kind, new: e.version.New, prune: e.version.Prune}
}

// pruneUnknown removes the fields that the target's schema does not have, and returns them like the
// errors of strict decoding.
func (t target) pruneUnknown(obj runtime.Object, strict fieldValidation) ([]error, error) {
	if t.prune == nil {
		return nil, nil
	}
	paths, err := t.prune(obj)
	if err != nil || strict.ignores() {
		return nil, err
	}
	var faults []error
	for _, path := range paths[:min(len(paths), maxUnknownFields)] {
		faults = append(faults, fmt.Errorf(`unknown field "%s"`, path))
	}
	return faults, nil
}

// maxUnknownFields is the number of errors after which strict decoding of typed objects gives up.
const maxUnknownFields = 100

// checkDecoded checks the type of an object that was decoded from data. Objects with a schema instead
// of a Go type have to state theirs, and it is their validation that rejects other kinds.
func (t target) checkDecoded(gvk schema.GroupVersionKind, data []byte) error {
	switch {
	case t.prune == nil:
		return t.check(gvk.ToAPIVersionAndKind())
	case gvk.Kind == "":
		return unrecognized(t, data, runtime.NewMissingKindErr(string(data)))
	case gvk.GroupVersion() != t.gvk.GroupVersion():
		return apierrors.NewBadRequest(fmt.Sprintf("the API version in the data (%s) does not match the expected API version (%s)", gvk.GroupVersion(), t.gvk.GroupVersion()))
	}
	return nil
}
