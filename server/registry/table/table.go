// Package table creates the columns and cells of the Tables that kubectl prints.
//
// A resource lists its columns with the functions below and returns its cells in the same order:
//
//	Columns: []metav1.TableColumnDefinition{table.Name(), table.Integer("Ready", "..."), table.Age()},
//	Cells:   registry.Cells(func(o *appsv1.ReplicaSet) []any { return []any{o.Name, ready, table.Since(o.CreationTimestamp)} }),
package table

import (
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"
)

// Column is a column definition of a Table.
type Column = metav1.TableColumnDefinition

// Name returns the column for the object's name.
func Name() Column {
	return Column{Name: "Name", Type: "string", Format: "name", Description: metav1.ObjectMeta{}.SwaggerDoc()["name"]}
}

// Age returns the column for the time since the object was created.
func Age() Column {
	return String("Age", metav1.ObjectMeta{}.SwaggerDoc()["creationTimestamp"])
}

// String returns a column for strings.
func String(name, description string) Column {
	return Column{Name: name, Type: "string", Description: description}
}

// Integer returns a column for integers. Its cells must be int64.
func Integer(name, description string) Column {
	return Column{Name: name, Type: "integer", Description: description}
}

// Boolean returns a column for booleans.
func Boolean(name, description string) Column {
	return Column{Name: name, Type: "boolean", Description: description}
}

// Wide returns a column for strings that kubectl prints only with "-o wide".
func Wide(name, description string) Column {
	return Column{Name: name, Type: "string", Priority: 1, Description: description}
}

// ContainersWide returns the wide columns for the containers and images of a pod template.
// Containers returns their cells.
func ContainersWide() []Column {
	return []Column{
		Wide("Containers", "Names of each container in the template."),
		Wide("Images", "Images referenced by each container in the template."),
	}
}

// Containers returns the comma-separated names and images of containers.
func Containers(containers []corev1.Container) (names, images string) {
	n, i := make([]string, len(containers)), make([]string, len(containers))
	for k := range containers {
		n[k], i[k] = containers[k].Name, containers[k].Image
	}
	return strings.Join(n, ","), strings.Join(i, ",")
}

// Since returns the time since t in a short form, such as "5m" or "3d4h".
func Since(t metav1.Time) string {
	if t.IsZero() {
		return "<unknown>"
	}
	return duration.HumanDuration(time.Since(t.Time))
}

// Bool formats an optional boolean.
func Bool(b *bool) string {
	switch {
	case b == nil:
		return "<unset>"
	case *b:
		return "True"
	default:
		return "False"
	}
}

// First joins the first limit elements of list and appends the number of further ones.
func First(list []string, limit int) string {
	if len(list) > limit {
		return fmt.Sprintf("%s + %d more...", strings.Join(list[:limit], ","), len(list)-limit)
	}
	if joined := strings.Join(list, ","); joined != "" {
		return joined
	}
	return "<unset>"
}
