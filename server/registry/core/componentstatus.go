package core

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"skiff/server/registry"
	"skiff/server/registry/table"
)

// componentStatuses returns the resource componentstatuses, which shows whether the parts of the control
// plane work.
func componentStatuses(d Deps) *registry.Resource {
	return &registry.Resource{
		Plural: "componentstatuses", Singular: "componentstatus", ShortNames: []string{"cs"}, Kind: "ComponentStatus", Verbs: []string{"get", "list"},
		Versions: []registry.Version{{
			Name: "v1", New: registry.New[corev1.ComponentStatus](), NewList: registry.New[corev1.ComponentStatusList](),
			Deprecated: "v1 ComponentStatus is deprecated in v1.19+",
		}},
		Computed: func(context.Context, registry.Query) ([]registry.Object, error) {
			var all []registry.Object
			if d.Components == nil {
				return nil, nil
			}
			for name, err := range d.Components() {
				all = append(all, componentStatus(name, err))
			}
			return all, nil
		},
		Columns: []table.Column{
			table.Name(),
			table.String("Status", "Status of the component conditions"),
			table.String("Message", "Message of the component conditions"),
			table.String("Error", "Error of the component conditions"),
		},
		Cells: registry.Cells(func(s *corev1.ComponentStatus) []any {
			status, message, failure := "Unknown", "", ""
			for _, c := range s.Conditions {
				if c.Type != corev1.ComponentHealthy {
					continue
				}
				if status = "Unhealthy"; c.Status == corev1.ConditionTrue {
					status = "Healthy"
				}
				message, failure = c.Message, c.Error
			}
			return []any{s.Name, status, message, failure}
		}),
	}
}

func componentStatus(name string, err error) *corev1.ComponentStatus {
	c := corev1.ComponentCondition{Type: corev1.ComponentHealthy, Status: corev1.ConditionTrue, Message: "ok"}
	if err != nil {
		c.Status, c.Message, c.Error = corev1.ConditionFalse, "", err.Error()
	}
	return &corev1.ComponentStatus{Name: name, Conditions: []corev1.ComponentCondition{c}}
}
