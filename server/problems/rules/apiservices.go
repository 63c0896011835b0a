package rules

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/health"
)

// discovery stands for the complete list of the API's resources.
var discovery = health.Object{Kind: "discovery"}

// apiServices finds aggregated API servers that do not answer.
func apiServices(c *Cluster) {
	for _, o := range c.APIServices {
		if available := meta.FindStatusCondition(o.Status.Conditions, "Available"); available != nil && available.Status == metav1.ConditionFalse {
			pods := c.selected(health.Core("Service", o.Spec.Service.Namespace, o.Spec.Service.Name))
			f := c.report(o.ref(), available.LastTransitionTime, warning.Problem("APIServiceUnavailable", o.ref().String()+" is unavailable, so namespaces cannot be deleted",
				"bring its server back; if that was uninstalled, delete the APIService").Quoting(available.Message)).needingPods(pods).breaking(discovery)
			f.advises, f.Expected = true, c.areStarting(pods)
		}
	}
}
