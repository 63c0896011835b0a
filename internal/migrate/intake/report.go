package intake

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"skiff/internal/printable"
)

// Section is a part of a Report.
type Section int

// The sections, in their order.
const (
	Comes Section = iota
	Volumes
	Access
	Changes
	Stays
	Blocks
	sections
)

var titles = [sections]string{"Comes along", "Volumes", "Gets access beyond its namespace", "Good to know", "Stays behind", "Must be solved first"}

// Report says what a move would do. Its lines are safe to print, whatever the source has called its objects.
type Report [sections][]string

// Add adds a line, unless the section has it.
func (r *Report) Add(s Section, format string, args ...any) {
	if text := line(format, args...); !slices.Contains(r[s], text) {
		r[s] = append(r[s], text)
	}
}

// Print prints the sections that have lines.
func (r *Report) Print(w io.Writer) {
	for s, lines := range r {
		if len(lines) > 0 {
			fmt.Fprintf(w, "%s:\n  %s\n\n", titles[s], strings.Join(lines, "\n  "))
		}
	}
}

func line(format string, args ...any) string {
	return printable.Text(strings.Join(strings.Fields(fmt.Sprintf(format, args...)), " "))
}
