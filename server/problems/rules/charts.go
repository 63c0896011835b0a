package rules

import (
	"cmp"
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// charts finds HelmCharts that could not be installed or upgraded.
func charts(c *Cluster) {
	for _, o := range c.Charts {
		if failed := meta.FindStatusCondition(o.Status.Conditions, "Failed"); failed != nil && failed.Status == metav1.ConditionTrue {
			ref := o.ref()
			f := c.report(ref, failed.LastTransitionTime, critical.Problem("ChartFailed", fmt.Sprintf("the Helm chart %s/%s has failed", ref.Namespace, ref.Name), describe(ref)).Quoting(failed.Message))
			f.Applications = []string{asName(cmp.Or(o.Spec.TargetNamespace, ref.Namespace)) + "/" + ref.Name}
		}
	}
}
