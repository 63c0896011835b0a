package bootstrap

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
)

// AwaitCached waits until the informers, from which the authorizer reads, have the default roles and bindings that Ensure
// has just written. Before that, it would refuse the controllers and the scheduler.
func AwaitCached(ctx context.Context, client kubernetes.Interface, f informers.Factory) error {
	roles := client.RbacV1()
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error { return awaitDefaults(ctx, f.ClusterRoles().Informer(), roles.ClusterRoles().List) })
	all.Go(func() error {
		return awaitDefaults(ctx, f.ClusterRoleBindings().Informer(), roles.ClusterRoleBindings().List)
	})
	all.Go(func() error { return awaitDefaults(ctx, f.Roles().Informer(), roles.Roles("").List) })
	all.Go(func() error { return awaitDefaults(ctx, f.RoleBindings().Informer(), roles.RoleBindings("").List) })
	if err := all.Wait(); err != nil {
		return fmt.Errorf("wait for the default roles: %w", err)
	}
	return nil
}

// awaitDefaults waits until the informer has seen the latest write to the default objects of its kind.
func awaitDefaults[L runtime.Object](ctx context.Context, informer cache.SharedIndexInformer, list func(context.Context, metav1.ListOptions) (L, error)) error {
	defaults, err := list(ctx, metav1.ListOptions{LabelSelector: "kubernetes.io/bootstrapping=rbac-defaults"})
	if err != nil {
		return err
	}
	if !cache.WaitFor(ctx, "", informer.HasSyncedChecker()) {
		return ctx.Err()
	}
	return meta.EachListItem(defaults, func(o runtime.Object) error {
		return wait.PollUntilContextCancel(ctx, time.Millisecond, true, func(context.Context) (bool, error) {
			order, err := resourceversion.CompareResourceVersion(informer.GetStore().LastStoreSyncResourceVersion(), o.(metav1.Object).GetResourceVersion())
			return err != nil || order >= 0, nil // a cache without a version cannot tell
		})
	})
}
