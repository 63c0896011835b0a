// Package flowcontrol describes the resources of the API group
// flowcontrol.apiserver.k8s.io: flow schemas and priority level configurations.
package flowcontrol

import (
	"cmp"
	"context"

	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/defaults"
	"skiff/server/registry"
	"skiff/server/registry/table"
)

// Group is the API group's name.
const Group = flowcontrolv1.GroupName

// FlowSchemas returns the resource flowschemas.
func FlowSchemas() *registry.Resource {
	type schema = flowcontrolv1.FlowSchema
	return &registry.Resource{
		Group: Group, Plural: "flowschemas", Singular: "flowschema", Kind: "FlowSchema",
		Versions: []registry.Version{{Name: "v1", New: registry.New[schema](), NewList: registry.New[flowcontrolv1.FlowSchemaList]()}},
		Strategy: registry.Strategy{
			Default: registry.Default(func(s *schema) {
				s.Spec.MatchingPrecedence = cmp.Or(s.Spec.MatchingPrecedence, 1000)
			}),
			PrepareCreate:            registry.Prepare(func(_ context.Context, s *schema) { s.Status = flowcontrolv1.FlowSchemaStatus{} }),
			PrepareUpdate:            registry.PrepareUpdate(func(_ context.Context, s, old *schema) { s.Status = old.Status }),
			Generation:               true,
			Validate:                 registry.Validate(validateFlowSchema),
			ValidateUpdate:           registry.ValidateUpdate(validateFlowSchemaUpdate),
			AllowUnconditionalUpdate: true,
		},
		Columns: []table.Column{
			table.Name(),
			table.String("PriorityLevel", flowcontrolv1.PriorityLevelConfigurationReference{}.SwaggerDoc()["name"]),
			table.String("MatchingPrecedence", flowcontrolv1.FlowSchemaSpec{}.SwaggerDoc()["matchingPrecedence"]),
			table.String("DistinguisherMethod", flowcontrolv1.FlowSchemaSpec{}.SwaggerDoc()["distinguisherMethod"]),
			table.Age(),
			table.String("MissingPL", "references a broken or non-existent PriorityLevelConfiguration"),
		},
		Cells: registry.Cells(func(s *schema) []any {
			method, missing := "<none>", "?"
			if m := s.Spec.DistinguisherMethod; m != nil {
				method = string(m.Type)
			}
			for _, c := range s.Status.Conditions {
				if c.Type == flowcontrolv1.FlowSchemaConditionDangling {
					missing = string(c.Status)
					break
				}
			}
			return []any{s.Name, s.Spec.PriorityLevelConfiguration.Name, int64(s.Spec.MatchingPrecedence), method, table.Since(s.CreationTimestamp), missing}
		}),
		Subresources: []registry.Subresource{{Name: "status", Update: &registry.Strategy{
			ResetFields: []string{"metadata", "spec"},
			PrepareUpdate: registry.PrepareUpdate(func(_ context.Context, s, old *schema) {
				s.Spec = old.Spec
				metav1.ResetObjectMetaForStatus(s, old)
			}),
			ValidateUpdate:           registry.ValidateUpdate(validateFlowSchemaStatus),
			AllowUnconditionalUpdate: true,
		}}},
	}
}

// PriorityLevelConfigurations returns the resource prioritylevelconfigurations.
func PriorityLevelConfigurations() *registry.Resource {
	type level = flowcontrolv1.PriorityLevelConfiguration
	return &registry.Resource{
		Group: Group, Plural: "prioritylevelconfigurations", Singular: "prioritylevelconfiguration", Kind: "PriorityLevelConfiguration",
		Versions: []registry.Version{{Name: "v1", New: registry.New[level](), NewList: registry.New[flowcontrolv1.PriorityLevelConfigurationList]()}},
		Strategy: registry.Strategy{
			Default: registry.Default(defaultLevel),
			PrepareCreate: registry.Prepare(func(_ context.Context, l *level) {
				l.Status = flowcontrolv1.PriorityLevelConfigurationStatus{}
			}),
			PrepareUpdate:            registry.PrepareUpdate(func(_ context.Context, l, old *level) { l.Status = old.Status }),
			Generation:               true,
			Validate:                 registry.Validate(validateLevel),
			ValidateUpdate:           registry.ValidateUpdate(validateLevelUpdate),
			AllowUnconditionalUpdate: true,
		},
		Columns: []table.Column{
			table.Name(),
			table.String("Type", flowcontrolv1.PriorityLevelConfigurationSpec{}.SwaggerDoc()["type"]),
			table.String("NominalConcurrencyShares", flowcontrolv1.LimitedPriorityLevelConfiguration{}.SwaggerDoc()["nominalConcurrencyShares"]),
			table.String("Queues", flowcontrolv1.QueuingConfiguration{}.SwaggerDoc()["queues"]),
			table.String("HandSize", flowcontrolv1.QueuingConfiguration{}.SwaggerDoc()["handSize"]),
			table.String("QueueLengthLimit", flowcontrolv1.QueuingConfiguration{}.SwaggerDoc()["queueLengthLimit"]),
			table.Age(),
		},
		Cells: registry.Cells(levelCells),
		Subresources: []registry.Subresource{{Name: "status", Update: &registry.Strategy{
			ResetFields: []string{"metadata", "spec"},
			PrepareUpdate: registry.PrepareUpdate(func(_ context.Context, l, old *level) {
				l.Spec = old.Spec
				metav1.ResetObjectMetaForStatus(l, old)
			}),
			ValidateUpdate:           registry.ValidateUpdate(validateLevelStatus),
			AllowUnconditionalUpdate: true,
		}}},
	}
}

func levelCells(l *flowcontrolv1.PriorityLevelConfiguration) []any {
	const none = "<none>"
	shares, queues, hand, length := any(none), any(none), any(none), any(none)
	if limited := l.Spec.Limited; limited != nil {
		shares = int64(ptr.Deref(limited.NominalConcurrencyShares, 0))
		if q := limited.LimitResponse.Queuing; q != nil {
			queues, hand, length = int64(q.Queues), int64(q.HandSize), int64(q.QueueLengthLimit)
		}
	}
	return []any{l.Name, string(l.Spec.Type), shares, queues, hand, length, table.Since(l.CreationTimestamp)}
}

func defaultLevel(l *flowcontrolv1.PriorityLevelConfiguration) {
	if e := l.Spec.Exempt; e != nil {
		defaults.Set(&e.NominalConcurrencyShares, 0)
		defaults.Set(&e.LendablePercent, 0)
	}
	limited := l.Spec.Limited
	if limited == nil {
		return
	}
	defaults.Set(&limited.NominalConcurrencyShares, 30)
	defaults.Set(&limited.LendablePercent, 0)
	q := limited.LimitResponse.Queuing
	if q == nil {
		return
	}
	q.HandSize = cmp.Or(q.HandSize, 8)
	q.Queues = cmp.Or(q.Queues, 64)
	q.QueueLengthLimit = cmp.Or(q.QueueLengthLimit, 50)
}
