package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// sources identifies what is tested.
type sources struct {
	commit string
	// hash covers the names, modes and contents of all files but the documentation. Unlike the commit, it stays the
	// same when the table is committed, and can be compared in a shallow clone.
	hash string
}

// withoutDocs selects the sources. Releases contain docs/examples, so it is among them.
var withoutDocs = []string{"--", ":!*.md", ":!docs/pictures", ":!docs/reference/benchmarks"}

// currentSources returns an error if the sources differ from those of the last commit.
func currentSources() (sources, error) {
	changed, err := git(append([]string{"status", "--porcelain", "--untracked-files=all"}, withoutDocs...)...)
	if err != nil {
		return sources{}, err
	}
	if first, _, _ := strings.Cut(changed, "\n"); first != "" {
		return sources{}, fmt.Errorf("results belong to commits, but %s has changes that are not committed", first[len("XY "):])
	}
	files, err := git(append([]string{"ls-files", "--stage", "-z"}, withoutDocs...)...)
	if err != nil {
		return sources{}, err
	}
	commit, err := git("rev-parse", "--short=8", "HEAD")
	return sources{strings.TrimSpace(commit), fmt.Sprintf("%.6x", sha256.Sum256([]byte(files)))}, err
}

func git(args ...string) (string, error) {
	cmd := exec.Command("git", args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w", args[0], err)
	}
	return string(out), nil
}
