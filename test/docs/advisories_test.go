package docs

import (
	"os"
	osexec "os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestAdvisories checks that each advisory about something that Skiff has comes with a reason or with tests
// that exist, and that the page has each CVE that the code mentions.
func TestAdvisories(t *testing.T) {
	const path, cve = "docs/reference/advisories.md", `CVE-[0-9]{4}-[0-9]+`
	text, err := os.ReadFile(filepath.Join(root, path))
	if err != nil {
		t.Fatal(err)
	}
	test := regexp.MustCompile("`(\\S+\\.txtar)`|`(\\S+_test\\.go)`: `(Test\\w+)`")
	listed := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "| CVE-") {
			continue
		}
		cells := strings.Split(line, " | ")
		for _, id := range regexp.MustCompile(cve).FindAllString(cells[0], -1) {
			if listed[id] {
				t.Errorf("%s has two rows", id)
			}
			listed[id] = true
		}
		tests := test.FindAllStringSubmatch(line, -1)
		if len(cells) > 2 && len(tests) == 0 && !strings.HasPrefix(cells[2], "Does not apply, because ") {
			t.Errorf("neither a test nor a reason: %s", line)
		}
		for _, m := range tests {
			source, err := os.ReadFile(filepath.Join(root, m[1]+m[2]))
			if err != nil || m[3] != "" && !strings.Contains(string(source), "\nfunc "+m[3]+"(t *testing.T)") {
				t.Errorf("%s: there is no test %s", cells[0][2:], m[0])
			}
		}
	}
	cmd := osexec.Command("git", "grep", "-hoE", cve, "--", "*.go", "*.txtar")
	cmd.Dir = root
	mentioned, err := cmd.Output()
	if err != nil {
		t.Fatalf("git grep: %v", err)
	}
	for id := range strings.FieldsSeq(string(mentioned)) {
		if !listed[id] {
			t.Errorf("the code mentions %s, which %s lacks", id, path)
		}
	}
}
