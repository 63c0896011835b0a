package status

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/manifests"
)

// customList has the fields of a list of custom resources that say what is wrong.
type customList struct {
	Items []struct {
		Metadata metav1.ObjectMeta
		Status   struct {
			Phase, Message string
			Conditions     []metav1.Condition
		}
	}
}

// listCustom returns no items if the resource does not exist.
func listCustom(ctx context.Context, o *Options, path string) (list customList, err error) {
	if err = get(ctx, o.Client, path, &list); apierrors.IsNotFound(err) {
		err = nil
	}
	return list, err
}

// quote returns the end of a problem's text with a message, unless the report is public.
func (o *Options) quote(message string) string {
	if o.Public {
		return ""
	}
	return ": " + firstLine(message)
}

func charts(ctx context.Context, o *Options, _ *Report) (list []Problem) {
	all, err := listCustom(ctx, o, "/apis/helm.cattle.io/v1/helmcharts")
	if err != nil {
		return unknown("Helm charts", err)
	}
	for _, c := range all.Items {
		if failed := meta.FindStatusCondition(c.Status.Conditions, "Failed"); failed != nil && failed.Status == metav1.ConditionTrue {
			list = append(list, Problem{
				fmt.Sprintf("the Helm chart %s/%s has failed%s", c.Metadata.Namespace, c.Metadata.Name, o.quote(failed.Message)),
				fmt.Sprintf("skiff kubectl describe helmchart %s --namespace %s", c.Metadata.Name, c.Metadata.Namespace),
			})
		}
	}
	return list
}

func manifestFiles(ctx context.Context, o *Options, _ *Report) (list []Problem) {
	var found manifests.Overview
	if err := get(ctx, o.Client, manifests.Path, &found); err != nil && !apierrors.IsNotFound(err) { // an earlier version answers
		return unknown("manifest problems", err)
	}
	for _, p := range found.Problems {
		if p.Detail != "" {
			p.What += o.quote(p.Detail)
		}
		list = append(list, Problem{p.What, p.Do})
	}
	return list
}

func upgrades(ctx context.Context, o *Options, _ *Report) (list []Problem) {
	all, err := listCustom(ctx, o, "/apis/upgrade.skiff.io/v1/upgrades")
	if err != nil {
		return unknown("upgrade", err)
	}
	for _, u := range all.Items {
		if what, ok := map[string]string{"Failed": "has failed", "Blocked": "is blocked"}[u.Status.Phase]; ok {
			list = append(list, Problem{fmt.Sprintf("the upgrade %s: %s", what, firstLine(u.Status.Message)), "`skiff upgrade` shows the details"})
		}
	}
	return list
}
