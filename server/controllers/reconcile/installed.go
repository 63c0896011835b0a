package reconcile

import (
	"context"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

// IsInstalled reports whether a program runs in the cluster for which a built-in controller steps aside. Its manifests and
// its chart have a ClusterRoleBinding with its name, which a tenant cannot fake.
func IsInstalled(ctx context.Context, client kubernetes.Interface, name string) (bool, error) {
	bindings, err := client.RbacV1().ClusterRoleBindings().List(ctx, metav1.ListOptions{ResourceVersion: "0"})
	if err != nil {
		return false, fmt.Errorf("look for %s: %w", name, err)
	}
	for _, b := range bindings.Items {
		if !strings.Contains(b.Name, name) {
			continue
		}
		for _, s := range b.Subjects {
			if s.Kind != rbacv1.ServiceAccountKind {
				continue
			}
			all, err := client.AppsV1().Deployments(s.Namespace).List(ctx, metav1.ListOptions{ResourceVersion: "0"})
			if err != nil {
				return false, fmt.Errorf("look for %s: %w", name, err)
			}
			if slices.ContainsFunc(all.Items, func(d appsv1.Deployment) bool { return d.Spec.Template.Spec.ServiceAccountName == s.Name }) {
				return true, nil
			}
		}
	}
	return false, nil
}
