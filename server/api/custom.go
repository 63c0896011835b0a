package api

import (
	"context"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/server/discovery"
)

// Installer installs the resources that are defined at run time. The server calls it before it
// looks for them, so that a request never finds an older state than the store has.
type Installer interface {
	// Sync applies the changes that this server's store has.
	Sync(ctx context.Context) error
	// Confirm is like Sync, but first waits for the latest definition of a resource, which this
	// server may not have received yet.
	Confirm(ctx context.Context, resource schema.GroupResource) error
}

// syncRoutes brings the routes up to date if the request depends on resources that come and go.
func (c *call) syncRoutes() error {
	installer := c.s.cfg.Installer
	if installer == nil || c.proxy != nil {
		return nil
	}
	if !c.info.IsResourceRequest {
		if _, ok := discovery.Path(c.info.Path); ok || c.info.Path == "/" {
			return installer.Sync(c.ctx)
		}
		return nil
	}
	if !strings.Contains(c.info.APIGroup, ".") {
		return nil
	}
	if e := c.requested(); e != nil && e.res.Lifetime == nil {
		return nil
	}
	if err := installer.Sync(c.ctx); err != nil || c.requested() != nil {
		return err
	}
	// Clients take 404 to mean that an object is gone, and delete its dependents.
	return installer.Confirm(c.ctx, schema.GroupResource{Group: c.info.APIGroup, Resource: c.info.Resource})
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
