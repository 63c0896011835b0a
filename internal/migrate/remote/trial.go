package remote

import (
	"context"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"skiff/internal/migrate/intake"
	"skiff/internal/migrate/objects"
)

// warnings collects those of the server.
type warnings []string

func (w *warnings) HandleWarningHeader(_ int, _, text string) { *w = append(*w, text) }

// try creates the items in dry runs, and leaves out those that Skiff refuses.
func (p *planner) try(ctx context.Context) error {
	_, lists, err := p.Target.Discovery().ServerGroupsAndResourcesWithContext(ctx)
	if err != nil && !discovery.IsGroupDiscoveryFailedError(err) {
		return err
	}
	served, err := discovery.GroupVersionResources(lists)
	if err != nil {
		return err
	}
	var warned warnings
	config := rest.CopyConfig(p.Target.config)
	config.WarningHandler = &warned
	client, err := dynamic.NewForConfig(config)
	if err != nil {
		return err
	}
	p.keep(func(o *item) bool {
		if _, exists := p.here[o.Ref]; exists || !isServed(served, o) && p.defines(o) {
			return true
		}
		warned = nil
		failed := fmt.Errorf("this cluster does not serve it in version %s", o.Version)
		if isServed(served, o) {
			failed = p.tryOne(ctx, client, o)
		}
		for i := 0; i < len(warned) && failed == nil && workloadOwner(o.was) == nil; i++ {
			p.Report.Add(intake.Changes, "%s: %s", o.Ref, warned[i])
		}
		switch {
		case failed == nil:
		case o.is(kindClaims, "namespaces", "persistentvolumes", kindClasses) || stageOf(o.Entry) == stageWorkloads && outcomeOf(o.was) == "":
			p.Report.Add(intake.Blocks, "%s is refused here; change it in the source: %v", o.Ref, failed)
		default:
			p.Report.Add(intake.Stays, "%s: %v", o.Ref, failed)
		}
		return failed == nil
	})
	p.keep(func(o *item) bool { return isServed(served, o) || p.defines(o) }) // its definition may have been refused
	return ctx.Err()
}

func isServed(served map[schema.GroupVersionResource]struct{}, o *item) bool {
	_, ok := served[o.resource()]
	return ok
}

// defines reports whether the definition of an item comes with it.
func (p *planner) defines(o *item) bool {
	return slices.ContainsFunc(p.items, func(d *item) bool { return d.is(kindDefinitions) && d.Name == o.kind() })
}

// tryOne returns why Skiff refuses an item. If its namespace does not exist yet, the default one stands in.
func (p *planner) tryOne(ctx context.Context, client dynamic.Interface, o *item) error {
	namespace := o.Namespace
	if _, exists := p.here[objects.Ref{Resource: "namespaces", Name: namespace}]; namespace != "" && !exists {
		namespace = metav1.NamespaceDefault
	}
	o.now.SetNamespace(namespace)
	defer o.now.SetNamespace(o.Namespace)
	_, err := createFitting(ctx, client.Resource(o.resource()).Namespace(namespace), o, dryRun())
	// What a pod refers to may come with it. Admission has no other way to say that it is missing.
	missing := apierrors.IsForbidden(err) && (namespace != o.Namespace || strings.Contains(err.Error(), "found"))
	if apierrors.IsAlreadyExists(err) || missing {
		return nil
	}
	return err
}
