package install

import (
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// textLine is a line of a file that is not blank.
type textLine struct {
	text string
	// words are the text without its spacing, and key is their beginning up to a colon.
	words, key string
	// blank is how many blank lines are before it.
	blank int
}

func textLines(text string) (lines []textLine, blankAtEnd int) {
	blank := 0
	for line := range strings.Lines(text) {
		words := strings.Join(strings.Fields(line), " ")
		if words == "" {
			blank++
			continue
		}
		key, _, _ := strings.Cut(words, ":")
		lines = append(lines, textLine{strings.TrimRight(line, "\r\n"), words, key, blank})
		blank = 0
	}
	return lines, blank
}

// maxLayoutLines limits the work for a large file, which then loses its blank lines.
const maxLayoutLines = 2000

// keepLayout returns the text after an edit with the spacing and the blank lines of the text before,
// which the YAML library drops.
func keepLayout(before, after []byte) []byte {
	old, atEnd := textLines(string(before))
	edited, _ := textLines(string(after))
	if len(old) == 0 || len(old) > maxLayoutLines || len(edited) > maxLayoutLines {
		return after
	}
	var out strings.Builder
	last := -1
	for i, from := range commonLines(old, edited) {
		line := edited[i]
		if last = from; from >= 0 {
			line.blank = old[from].blank
		}
		if from >= 0 && line.words == old[from].words {
			line = old[from]
		}
		out.WriteString(strings.Repeat("\n", line.blank) + line.text + "\n")
	}
	if last == len(old)-1 {
		out.WriteString(strings.Repeat("\n", atEnd))
	}
	// Spaces and blank lines have a meaning within some values.
	var want, got any
	if yaml.Unmarshal(after, &want) != nil || yaml.Unmarshal([]byte(out.String()), &got) != nil || !reflect.DeepEqual(want, got) {
		return after
	}
	return []byte(out.String())
}

// commonLines returns for each line of b which line of a has the same key, -1 if it is new. It finds the
// longest common subsequence.
func commonLines(a, b []textLine) []int {
	length := make([][]int, len(a)+1)
	for i := range length {
		length[i] = make([]int, len(b)+1)
	}
	for i, v := range slices.Backward(a) {
		for j := len(b) - 1; j >= 0; j-- {
			if v.key == b[j].key {
				length[i][j] = length[i+1][j+1] + 1
			} else {
				length[i][j] = max(length[i+1][j], length[i][j+1])
			}
		}
	}
	from := make([]int, len(b))
	for i, j := 0, 0; j < len(b); {
		switch {
		case i < len(a) && a[i].key == b[j].key:
			from[j] = i
			i, j = i+1, j+1
		case i < len(a) && length[i+1][j] >= length[i][j+1]:
			i++
		default:
			from[j] = -1
			j++
		}
	}
	return from
}
