package api

import (
	"context"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/admission"
	"skiff/server/registry"
)

var errNoAnswer = errors.New("the resource's handler returned nothing")

// update handles PUT of an object, or of a subresource that is stored in it, such as status.
func (c *call) update(store *registry.Store, rules *registry.Strategy) error {
	o, err := c.negotiate(c.endpoint.serves)
	if err != nil {
		return err
	}
	opts, err := c.updateOptions()
	if err != nil {
		return err
	}
	in, err := c.decodeBody(validationOf(opts.FieldValidation))
	if err != nil {
		return err
	}
	if err := c.checkTarget(in); err != nil {
		return err
	}
	dryRun := len(opts.DryRun) > 0
	used := false
	change := func(context.Context, registry.Object) (registry.Object, error) {
		if !used && in.GetResourceVersion() != "" {
			// No copy needed: with a resourceVersion, a conflict is final and change is not called
			// again.
			used = true
			return in, nil
		}
		return in.DeepCopyObject().(registry.Object), nil
	}
	hooks := c.tracked(c.hooks(admission.Update, c.info.Name, opts, dryRun), opts.FieldManager)
	w, err := store.Update(c.ctx, c.namespace(), c.info.Name, change, hooks, registry.UpdateOptions{
		Strategy: rules, UID: in.GetUID(), DryRun: dryRun,
		Creating: c.mayCreate, CreateHooks: c.tracked(c.hooks(admission.Create, c.info.Name, asCreate(opts), dryRun), opts.FieldManager),
	})
	if err != nil {
		return err
	}
	return c.respond(codeOf(w), o, storedOf(w))
}

func codeOf(w registry.WriteResult) int {
	if w.Created {
		return 201
	}
	return 200
}

// checkTarget checks that an object's name and namespace match the request's path.
func (c *call) checkTarget(obj metav1.Object) error {
	if err := registry.MatchNamespace(c.namespace(), obj); err != nil {
		return err
	}
	if obj.GetName() == "" {
		return apierrors.NewBadRequest(fmt.Sprintf("the name of the object (%s based on URL) was undeterminable: name must be provided", c.info.Name))
	}
	if obj.GetName() != c.info.Name {
		return apierrors.NewBadRequest(fmt.Sprintf("the name of the object (%s) does not match the name on the URL (%s)", obj.GetName(), c.info.Name))
	}
	return nil
}

// mayCreate checks whether the user may create the object if an update finds that it does not
// exist.
func (c *call) mayCreate(context.Context) error {
	a := c.attributes()
	a.Verb = "create"
	return c.allow(a)
}
