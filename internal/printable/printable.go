// Package printable makes texts from elsewhere harmless for a terminal, such as the name of a user's process, or the
// answer of a server, and makes sizes readable.
package printable

import (
	"fmt"
	"strings"
	"unicode"
)

// Text replaces the characters that control a terminal, or the direction of a text, by question marks.
func Text(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) || r == '\n' || r == '\t' {
			return r
		}
		return '?'
	}, s)
}

// Bytes formats a size for people.
func Bytes(n int64) string {
	switch {
	case n >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(n)/(1<<30))
	case n >= 10<<20:
		return fmt.Sprintf("%d MiB", n>>20)
	case n >= 1<<20:
		return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
	default:
		return fmt.Sprintf("%d KiB", (n+1023)>>10)
	}
}
