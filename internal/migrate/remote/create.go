package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/scheme"

	"skiff/internal/migrate/intake"
)

// stage orders the objects: what a controller or an operator would make anew exists before it looks.
type stage int

const (
	stageNamespaces stage = iota // and definitions
	stageCluster
	stagePassive
	stageCustom
	stageRevisions
	stageWorkloads
	stageWebhooks
)

// Kinds, as Entry.kind has them.
const (
	kindClaims      = "persistentvolumeclaims"
	kindDefinitions = "customresourcedefinitions.apiextensions.k8s.io"
	kindJobs        = "jobs.batch"
	kindCronJobs    = "cronjobs.batch"
	kindRoles       = "clusterroles.rbac.authorization.k8s.io"
	kindBindings    = "clusterrolebindings.rbac.authorization.k8s.io"
	kindClasses     = "storageclasses.storage.k8s.io"
)

const snapshotGroup = "snapshot.storage.k8s.io"

func stageOf(e Entry) stage {
	switch {
	case e.is("namespaces", kindDefinitions):
		return stageNamespaces
	case strings.HasSuffix(e.kind(), "webhookconfigurations.admissionregistration.k8s.io") || e.is("apiservices.apiregistration.k8s.io"):
		return stageWebhooks
	case !scheme.Scheme.IsGroupRegistered(e.Group):
		return stageCustom
	case e.Namespace == "":
		return stageCluster
	case e.is("replicasets.apps", "controllerrevisions.apps"):
		return stageRevisions
	case e.Group == "apps" || e.Group == "batch" || e.is("pods", "replicationcontrollers"):
		return stageWorkloads
	}
	return stagePassive
}

// createPatience is how long an object may be refused for reasons that pass, such as a definition that is not served yet.
const createPatience = 30 * time.Second

// creator creates items here. An item that exists is from an interrupted run, or from its owner's controller.
type creator struct {
	*Move
	items []*item
	// uids maps the source's UIDs to those here.
	uids map[types.UID]types.UID
	// linked has the number of owners that each created item has got.
	linked map[*item]int
}

func newCreator(m *Move, items []*item) *creator {
	return &creator{m, items, map[types.UID]types.UID{}, map[*item]int{}}
}

func (c *creator) create(ctx context.Context, first, last stage) error {
	box := c.Box
	box.Timeout = min(box.Timeout, createPatience)
	for s := first; s <= last; s++ {
		for _, step := range []func(context.Context, *item) error{c.createOne, c.link} {
			for _, o := range c.items {
				if stageOf(o.Entry) > s {
					break
				}
				err := box.Await(ctx, func() error {
					err := step(ctx, o)
					if err != nil && !apierrors.IsInvalid(err) {
						return intake.Pendingf("%v", err)
					}
					return err
				})
				if err != nil {
					return fmt.Errorf("create %s: %w", o.Ref, err)
				}
			}
		}
	}
	return nil
}

func (c *creator) owners(o *item) (known []metav1.OwnerReference) {
	for _, owner := range o.was.GetOwnerReferences() {
		if owner.UID = c.uids[owner.UID]; owner.UID != "" {
			known = append(known, owner)
		}
	}
	return known
}

func (c *creator) createOne(ctx context.Context, o *item) error {
	if _, done := c.linked[o]; done {
		return nil
	}
	api := c.Target.api(o.Entry)
	o.now.SetOwnerReferences(c.owners(o))
	u, err := api.Get(ctx, o.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		u, err = createFitting(ctx, api, o, metav1.CreateOptions{})
		o.created = err == nil
	} else if err == nil && o.isDefaultAccount() {
		err = c.patch(ctx, o, o.now.Object)
	}
	if err == nil {
		err = errors.Join(c.setStatus(ctx, o, u), c.setManagers(ctx, o))
	}
	if err == nil {
		c.uids[o.was.GetUID()], c.linked[o] = u.GetUID(), len(u.GetOwnerReferences())
	}
	return err
}

// link gives an item the owners that have been created after it.
func (c *creator) link(ctx context.Context, o *item) error {
	owners := c.owners(o)
	if len(owners) <= c.linked[o] {
		return nil
	}
	err := intake.IgnoreNotFound(c.patch(ctx, o, map[string]any{"metadata": map[string]any{"ownerReferences": owners}}))
	if err == nil {
		c.linked[o] = len(owners)
	}
	return err
}

// setManagers keeps the next server-side apply, such as Helm's or Flux's, from conflicting with this command.
func (c *creator) setManagers(ctx context.Context, o *item) error {
	managers := o.was.GetManagedFields()
	if !slices.ContainsFunc(managers, func(m metav1.ManagedFieldsEntry) bool { return m.Operation == metav1.ManagedFieldsOperationApply }) {
		return nil
	}
	return intake.IgnoreNotFound(c.patch(ctx, o, map[string]any{"metadata": map[string]any{"managedFields": managers}}))
}

// setStatus writes the status that no controller could work out again. u is the object here.
func (c *creator) setStatus(ctx context.Context, o *item, u *unstructured.Unstructured) error {
	status, _, _ := unstructured.NestedMap(o.was.Object, "status")
	switch {
	case o.is(kindJobs) && outcomeOf(o.was) != "":
		if outcomeOf(u) == "" {
			if err := c.patch(ctx, o, map[string]any{"status": finalStatus(o.was)}, "status"); err != nil {
				return err
			}
		}
		return intake.IgnoreNotFound(c.patch(ctx, o, map[string]any{"spec": map[string]any{"suspend": false}}))
	case o.is(kindCronJobs) && text(u, "status", "lastScheduleTime") == "":
		delete(status, "active")
	case stageOf(o.Entry) != stageCustom || u.Object["status"] != nil && !o.created:
		return nil
	}
	if len(status) == 0 {
		return nil
	}
	if status["observedGeneration"] != nil { // generations begin anew
		status["observedGeneration"] = u.GetGeneration() - min(1, o.was.GetGeneration()-number(o.was, "status", "observedGeneration"))
	}
	// Without the subresource, the status was created with the object.
	return intake.IgnoreNotFound(c.patch(ctx, o, map[string]any{"status": status}, "status"))
}

func (c *creator) patch(ctx context.Context, o *item, patch map[string]any, subresource ...string) error {
	data, err := json.Marshal(patch)
	if err == nil {
		_, err = c.Target.api(o.Entry).Patch(ctx, o.Name, types.MergePatchType, data, metav1.PatchOptions{}, subresource...)
	}
	return err
}
