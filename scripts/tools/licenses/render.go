package main

import (
	"bytes"
	_ "embed"
	"fmt"
	"regexp"
	"strings"
)

//go:embed preface.txt
var preface string

// unversioned is the version of what the machine of the build provides.
const unversioned = "-"

var (
	rule          = strings.Repeat("=", 80) + "\n"
	trailingSpace = regexp.MustCompile(`(?m)[ \t\r\f]+$`)
)

// render returns the preface, a line for each component, and then each different text once. Those who
// print it append the output of scripts/c-libraries.
//
// scripts/release reads these lines: "* NAME VERSION LICENSE[,LICENSE...] (PROGRAM, ...)". They are not
// aligned, so that a new component only changes one.
func render(all []*component) []byte {
	out := bytes.NewBufferString(preface)
	type shared struct{ owners, content string }
	var texts []*shared
	byWords := map[string]*shared{}
	for _, c := range all {
		fmt.Fprintf(out, "* %s %s %s (%s)\n", c.name, c.version, strings.Join(c.licenses, ","), strings.Join(c.programs, ", "))
		for _, t := range c.texts {
			words := strings.Join(strings.Fields(t.content), " ")
			if byWords[words] == nil {
				byWords[words] = &shared{content: strings.Trim(trailingSpace.ReplaceAllString(t.content, ""), "\n")}
				texts = append(texts, byWords[words])
			}
			if owner := c.name + ": " + t.name + "\n"; !strings.HasSuffix(byWords[words].owners, owner) { // of another version
				byWords[words].owners += owner
			}
		}
	}
	for _, t := range texts {
		fmt.Fprintf(out, "\n%s%s%s\n%s\n", rule, t.owners, rule, t.content)
	}
	fmt.Fprintf(out, "\n%sThe C libraries in this build: name, version of the source, and its origin\n%s\n", rule, rule)
	return out.Bytes()
}
