package docs

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// costly are the kinds of advice that cost data. A sentence is such advice if it matches says, and not unless.
var costly = []struct {
	says, unless *regexp.Regexp
	instead      string
	// example is advice of this kind that Skiff once gave.
	example string
}{
	{
		says:    regexp.MustCompile(`(?i)\b(join|rejoin|restor)\w*\b.*\b(empty|new|fresh|clean) (data[ -]dir|--data-dir)`),
		instead: "`skiff rejoin` and `skiff backup restore` work in place",
		example: "let it join again with an empty data directory",
	},
	{
		says:    regexp.MustCompile(`(?i)\b(remove|delete|wipe|erase|clear|empty) (its|the|your|their|this|that) (whole |old )?(data director(y|ies)|contents)\b($|[^'])`),
		unless:  regexp.MustCompile(`(?i)\b(never|not|cannot)\b`),
		instead: "the data directory has the volumes",
		example: "to rejoin, stop it, remove its data directory, and start it with --server and --token",
	},
	{
		says:    regexp.MustCompile(`\brm +-\w*[rR]\w* +\S*(/var/lib/skiff|<data-dir>|DATA-DIR)(/volumes|/backups)?/?\*?(\s|$|` + "`)"),
		instead: "the data directory has the volumes",
		example: "rm -rf /var/lib/skiff",
	},
	{
		says:    regexp.MustCompile("(?i)skiff uninstall[^.;]*\\b(join|rejoin|restore)\\b|\\b(join|rejoin|restore)\\b[^.;]*\\brun `?skiff uninstall"),
		unless:  regexp.MustCompile(`(?i)can restore it|\bkeeps?\b`),
		instead: "`skiff rejoin` and `skiff backup restore` keep the pods, and the volumes with their claims",
		example: "Other servers have to join again: run `skiff uninstall` on them first",
	},
	{
		says:    regexp.MustCompile("(?i)\\b(remove|leave|move) (it|that|the old|its)\\b[^.;]* with `skiff uninstall"),
		unless:  regexp.MustCompile(`(?i)\bkeeps?\b`),
		instead: "an error is no reason to uninstall; if it is, say that the volumes are kept",
		example: "choose another --data-dir, or remove that one with `skiff uninstall`",
	},
	{
		says:    regexp.MustCompile(`(?i)\b(erase|wipe) the disk`),
		unless:  regexp.MustCompile(`(?i)\b(never|not|cannot)\b|: %w`),
		instead: "a disk that Skiff does not understand may have data",
		example: "set fsType, or erase the disk",
	},
	{
		says:    regexp.MustCompile("(?i)\\b(use|run|or|with) `?(helm uninstall|kubeadm reset|\\w+-uninstall\\.sh)|remove it with Helm"),
		unless:  regexp.MustCompile(`(?i)\bdeletes\b`),
		instead: "say which data another program's command deletes",
		example: "change that, or use `helm rollback` or `helm uninstall`",
	},
	{
		says:    regexp.MustCompile(`restore the data directory from a backup`),
		instead: "a restore takes the whole cluster back, so name `skiff rejoin server` first",
		example: "this server's votes are unknown: restore the data directory from a backup",
	},
}

// costOf returns what is wrong with a sentence, "" if nothing is.
func costOf(sentence string) string {
	for _, c := range costly {
		if c.says.MatchString(sentence) && (c.unless == nil || !c.unless.MatchString(sentence)) {
			return c.instead
		}
	}
	return ""
}

// TestAdviceCostsNoData reads all messages, help texts, scripts and pages.
func TestAdviceCostsNoData(t *testing.T) {
	for _, c := range costly {
		if got := costOf(c.example); got != c.instead {
			t.Errorf("%q is not recognized: %q", c.example, got)
		}
	}
	project, read := os.DirFS("../.."), map[string]int{}
	// Decisions and the changelog tell what was wrong.
	skipped := []string{".git", "bin", "dist", "test", "testdata", "node_modules", "files", "adr", "CHANGELOG.md"}
	err := fs.WalkDir(project, ".", func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case slices.Contains(skipped, e.Name()) && e.IsDir():
			return fs.SkipDir
		case slices.Contains(skipped, e.Name()), !e.Type().IsRegular(), strings.HasSuffix(path, "_test.go"), strings.Contains(path, ".test."):
			return nil
		}
		kind := filepath.Ext(path)
		if !slices.Contains([]string{".go", ".md", ".ts", ".tsx", ".sh", ".yaml", ""}, kind) {
			return nil
		}
		text, err := fs.ReadFile(project, path)
		read[kind]++
		for _, sentence := range sentences(kind, text) {
			if cost := costOf(sentence); cost != "" {
				t.Errorf("%s: %q: %s", path, sentence, cost)
			}
		}
		return err
	})
	if err != nil || read[".go"] == 0 || read[".md"] == 0 || read[".ts"] == 0 || read[".sh"] == 0 {
		t.Errorf("read %v: %v", read, err)
	}
}

var sentenceEnd = regexp.MustCompile(`\.\s+|\n\s*(\n|[*|#]|\d\.)`)

// sentences returns the sentences of a file, or of the strings in a Go file.
func sentences(kind string, text []byte) (all []string) {
	texts := []string{string(text)}
	if kind == ".go" {
		texts = nil
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile("", -1, len(text)), text, nil, 0)
		for _, tok, literal := s.Scan(); tok != token.EOF; _, tok, literal = s.Scan() {
			if tok == token.STRING && strings.Contains(literal, " ") {
				texts = append(texts, literal[1:len(literal)-1])
			}
		}
	}
	for _, text := range texts {
		for _, sentence := range sentenceEnd.Split(text, -1) {
			all = append(all, strings.Join(strings.Fields(sentence), " "))
		}
	}
	return all
}
