package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestUpToDate compares names, versions and programs. The licenses of a version do not change.
func TestUpToDate(t *testing.T) {
	t.Chdir("../../..")
	written, err := os.ReadFile(output)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(string(written), preface) {
		t.Errorf("%s has another preface; run make licenses", output)
	}
	listed := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^\* (\S+ \S+) \S+ (\(.*\))$`).FindAllStringSubmatch(strings.Split(string(written), rule)[0], -1) {
		listed[m[1]+" "+m[2]] = true
	}
	all, err := components()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range all {
		line := c.name + " " + c.version + " (" + strings.Join(c.programs, ", ") + ")"
		if !listed[line] {
			t.Errorf("%s lacks %s; run make licenses", output, line)
		}
		delete(listed, line)
	}
	for line := range listed {
		t.Errorf("%s still has %s; run make licenses", output, line)
	}
}

const isc = `Copyright (c) 2020 Someone

Permission to use, copy, modify, and/or distribute this software for any purpose with or without fee is hereby
granted, provided that the above copyright notice and this permission notice appear in all copies.

THE SOFTWARE IS PROVIDED "AS IS" AND THE AUTHOR DISCLAIMS ALL WARRANTIES WITH REGARD TO THIS SOFTWARE INCLUDING ALL
IMPLIED WARRANTIES OF MERCHANTABILITY AND FITNESS. IN NO EVENT SHALL THE AUTHOR BE LIABLE FOR ANY SPECIAL, DIRECT,
INDIRECT, OR CONSEQUENTIAL DAMAGES OR ANY DAMAGES WHATSOEVER RESULTING FROM LOSS OF USE, DATA OR PROFITS, WHETHER IN
AN ACTION OF CONTRACT, NEGLIGENCE OR OTHER TORTIOUS ACTION, ARISING OUT OF OR IN CONNECTION WITH THE USE OR
PERFORMANCE OF THIS SOFTWARE.
`

func TestClassify(t *testing.T) {
	lgpl, err := cTexts.ReadFile("c/LGPL-2.1.txt")
	if err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		files map[string]string
		// want is a part of the error or, without one, of the output.
		want  string
		fails bool
	}{
		"allowed":          {map[string]string{"LICENSE.md": isc}, "\n* lib v1 ISC (skiff)\n", false},
		"notice":           {map[string]string{"LICENSE": isc, "NOTICE": "Made by us."}, "lib: NOTICE\n" + rule + "\nMade by us.\n", false},
		"same text":        {map[string]string{"COPYING": isc, "used/LICENSE": " " + isc}, "lib: COPYING\nlib: used/LICENSE\n", false},
		"unused copy":      {map[string]string{"LICENSE": isc, "unused/LICENSE": string(lgpl)}, " ISC ", false},
		"used copy":        {map[string]string{"LICENSE": isc, "used/LICENSE": string(lgpl)}, "has the license LGPL-2.1, which is not on the allow list", true},
		"only a notice":    {map[string]string{"NOTICE": isc}, "lib v1: it has no license", true},
		"unknown":          {map[string]string{"LICENSE": "All rights reserved."}, "only 0 % of", true},
		"added conditions": {map[string]string{"LICENSE": isc + "\nYou may not use this software in a product that is sold, or in a service that competes with one of ours."}, "read it", true},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			c := inventory{}.add("lib", "v1", "skiff", root, filepath.Join(root, "used/package"))
			for _, dir := range slices.Concat(c.dirs, []string{filepath.Join(root, "unused")}) {
				if err := os.MkdirAll(dir, 0o755); err != nil {
					t.Fatal(err)
				}
			}
			for file, content := range tc.files {
				if err := os.WriteFile(filepath.Join(root, file), []byte(content), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			err := c.classify()
			got := strings.Replace(string(render([]*component{c})), preface, "\n", 1)
			if err != nil {
				got = err.Error()
			}
			if (err != nil) != tc.fails || !strings.Contains(got, tc.want) {
				t.Errorf("got\n%s\nwant %q", got, tc.want)
			}
		})
	}
}
