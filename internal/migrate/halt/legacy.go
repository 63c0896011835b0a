package halt

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// clearLegacy removes the rules that were made with iptables-legacy. A box without iptables has the one of k3s.
func clearLegacy(ctx context.Context, dirs []string) error {
	for _, family := range []string{"ip", "ip6"} {
		tables, _ := os.ReadFile("/proc/thread-self/net/" + family + "_tables_names") // the module may not be loaded
		program := findLegacy(dirs)
		if len(tables) == 0 || program == "" { // then k3s had none either
			continue
		}
		saved, err := runLegacy(ctx, program, "", family+"tables-save")
		if err != nil {
			return err
		}
		if script := removalScript(saved); script != "" {
			if _, err := runLegacy(ctx, program, script, family+"tables-restore", "--noflush"); err != nil {
				return err
			}
		}
	}
	return nil
}

func findLegacy(dirs []string) string {
	for _, dir := range dirs {
		for _, name := range []string{"xtables-legacy-multi", "xtables-multi"} {
			if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
				return path
			}
		}
	}
	return ""
}

func runLegacy(ctx context.Context, program, input string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", program, args[0], err, strings.Join(strings.Fields(stderr.String()), " "))
	}
	return string(out), nil
}

// removalScript returns the input for iptables-restore --noflush that removes the rules of k3s from the output of
// iptables-save, and leaves all others as they are.
func removalScript(saved string) string {
	comment, target := regexp.MustCompile(` --comment ("(?:[^"\\]|\\.)*"|\S+)`), regexp.MustCompile(` -[jg] (\S+)`)
	var script strings.Builder
	var name string
	var t table
	var lines []string
	for line := range strings.Lines(saved) {
		switch fields := strings.Fields(line); {
		case strings.HasPrefix(line, "*"):
			name, t, lines = line, table{}, nil
		case strings.HasPrefix(line, ":"):
			t.chains = append(t.chains, fields[0][1:])
		case len(fields) > 1 && fields[0] == "-A":
			r := rule{chain: fields[1]}
			if m := comment.FindStringSubmatch(line); m != nil {
				r.comment = strings.Trim(m[1], `"`)
			}
			if m := target.FindStringSubmatch(comment.ReplaceAllString(line, "")); m != nil {
				r.target = m[1]
			}
			t.rules, lines = append(t.rules, r), append(lines, line)
		case line == "COMMIT\n":
			if changes := removals(t, lines); changes != "" {
				script.WriteString(name + changes + line)
			}
		}
	}
	return script.String()
}

// removals returns the commands for a table whose rules have these lines.
func removals(t table, lines []string) string {
	var b strings.Builder
	chains, rules := t.ofK3s()
	for _, i := range rules {
		b.WriteString("-D" + strings.TrimPrefix(lines[i], "-A"))
	}
	for _, command := range []string{"-F ", "-X "} {
		for _, c := range chains {
			b.WriteString(command + c + "\n")
		}
	}
	return b.String()
}
