// Package texts converts lists of values to strings.
package texts

import (
	"fmt"
	"strings"
)

// Of returns the String of each value. The result is never nil.
func Of[T fmt.Stringer](values []T) []string {
	list := make([]string, len(values))
	for i, v := range values {
		list[i] = v.String()
	}
	return list
}

// Join returns the String of each value, separated by commas without spaces.
func Join[T fmt.Stringer](values []T) string { return strings.Join(Of(values), ",") }

// Plain converts values of a string type, such as an enumeration. The result is never nil.
func Plain[T ~string](values []T) []string {
	list := make([]string, len(values))
	for i, v := range values {
		list[i] = string(v)
	}
	return list
}

// Some lists up to most names for people, and counts the rest.
func Some(names []string, most int) string {
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}
