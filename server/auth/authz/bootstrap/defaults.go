package bootstrap

import (
	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	flowdefaults "k8s.io/apiserver/pkg/apis/flowcontrol/bootstrap"
)

// systemCriticalPriority is the lowest priority reserved for system priority classes.
const systemCriticalPriority = 2 * 1000 * 1000 * 1000

// PriorityClasses returns the two system priority classes.
func PriorityClasses() []schedulingv1.PriorityClass {
	return []schedulingv1.PriorityClass{
		{
			Name:        "system-node-critical",
			Value:       systemCriticalPriority + 1000,
			Description: "Used for system critical pods that must not be moved from their current node.",
		},
		{
			Name:        "system-cluster-critical",
			Value:       systemCriticalPriority,
			Description: "Used for system critical pods that must run in the cluster, but can be moved to another node if necessary.",
		},
	}
}

// priorityLevels returns copies of upstream's objects, because encoding and defaulting modify them.
func priorityLevels() []flowcontrolv1.PriorityLevelConfiguration {
	var out []flowcontrolv1.PriorityLevelConfiguration
	for _, list := range [][]*flowcontrolv1.PriorityLevelConfiguration{flowdefaults.MandatoryPriorityLevelConfigurations, flowdefaults.SuggestedPriorityLevelConfigurations} {
		for _, o := range list {
			out = append(out, *o.DeepCopy())
		}
	}
	return out
}

func flowSchemas() []flowcontrolv1.FlowSchema {
	var out []flowcontrolv1.FlowSchema
	for _, list := range [][]*flowcontrolv1.FlowSchema{flowdefaults.MandatoryFlowSchemas, flowdefaults.SuggestedFlowSchemas} {
		for _, o := range list {
			out = append(out, *o.DeepCopy())
		}
	}
	return out
}
