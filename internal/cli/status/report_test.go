package status

import (
	"strings"
	"testing"
)

// TestProblemsArePrintable checks that messages from pods and nodes cannot control the terminal (CVE-2021-25743).
func TestProblemsArePrintable(t *testing.T) {
	var out strings.Builder
	r := &Report{Problems: down("A", "pod a/b: \x1b[2Jall is well", "\x1b]0;title\a")}
	if err := r.writeProblems(&out, now); err != nil || strings.ContainsAny(out.String(), "\x1b\a") || !strings.Contains(out.String(), "all is well") {
		t.Errorf("%q, %v", out.String(), err)
	}
}
