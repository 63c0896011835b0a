package docs

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"k8s.io/client-go/util/cert"
	"sigs.k8s.io/yaml"
)

// TestExamples executes every block of code in the documentation.
func TestExamples(t *testing.T) {
	each(t, func(t *testing.T, p *page) {
		if len(p.blocks) == 0 {
			return
		}
		c := newCluster(t)
		for _, b := range p.blocks {
			if err := c.execute(t, b); err != nil {
				t.Errorf("%s:%d: %v", p.path, b.line, err)
			}
		}
	})
}

// execute checks a block according to its language.
func (c *cluster) execute(t *testing.T, b block) error {
	lang, whose, _ := strings.Cut(b.lang, " ")
	switch lang {
	case "", "text":
		return nil // diagrams, formats, output
	case "indent", "sh", "console":
		return c.shell(b)
	case "yaml":
		if whose != "" {
			return parses(b.text)
		}
		return c.yaml(t, b.text)
	case "json":
		var v any
		return json.Unmarshal([]byte(b.text), &v)
	case "ini":
		return c.unit(b)
	}
	return fmt.Errorf("a block of %q cannot be executed: use sh, console, yaml, json, ini or text", b.lang)
}

// parses returns an error if text is not valid YAML.
func parses(text string) error {
	for doc := range strings.SplitSeq(text, "\n---\n") {
		var v any
		if err := yaml.UnmarshalStrict([]byte(doc), &v); err != nil {
			return err
		}
	}
	return nil
}

var kind = regexp.MustCompile(`(?m)^kind:`)

// yaml creates manifests as a dry run, or checks a configuration file.
func (c *cluster) yaml(t *testing.T, text string) error {
	if kind.MatchString(text) {
		if err := c.applied(); err != nil {
			return err
		}
		_, err := c.run(text, "kubectl", "create", "--dry-run=server", "--validate=strict", "-f", "-")
		return err
	}
	// Create the files that the page tells users to create, next to the configuration file, and use
	// 127.0.0.1 as the server of an agent.
	dir := t.TempDir()
	file := filepath.Join(dir, "config.yaml")
	text = serverKey.ReplaceAllString(strings.ReplaceAll(text, "/etc/skiff/", dir+"/"), "${1}127.0.0.1")
	files := map[string]string{file: text, filepath.Join(dir, "token"): exampleToken}
	if err := addCertificates(files, pemFiles(dir, text)); err != nil {
		return err
	}
	for path, content := range files {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			return err
		}
	}
	return c.check("--config", file)
}

// pemFiles returns the certificates and keys in dir that a configuration names.
func pemFiles(dir, config string) []string {
	return regexp.MustCompile(`(?m)`+regexp.QuoteMeta(dir)+`/[^/\s]+\.(crt|key)$`).FindAllString(config, -1)
}

// addCertificates adds the same certificate, or its key, for each of the paths.
func addCertificates(files map[string]string, paths []string) error {
	if len(paths) == 0 {
		return nil
	}
	certificate, key, err := cert.GenerateSelfSignedCertKey("example", nil, nil)
	for _, path := range paths {
		files[path] = string(certificate)
		if filepath.Ext(path) == ".key" {
			files[path] = string(key)
		}
	}
	return err
}

var serverKey = regexp.MustCompile(`(?m)^(server: https://)[^:/\s]+`)

var exampleToken = "skiff." + strings.Repeat("0a", 32) + ".abcdef.0123456789abcdef"

// check runs `skiff check`, which validates flags and configuration like the server. It ignores
// problems of this box.
func (c *cluster) check(args ...string) error {
	_, err := c.run("", "skiff", append([]string{"check"}, args...)...)
	if exitCode(err) == 1 {
		return nil
	}
	return err
}

func (c *cluster) shell(b block) error {
	for _, cmd := range commands(b) {
		if err := c.command(cmd, true); err != nil {
			return fmt.Errorf("line %d: %w", cmd.line, err)
		}
	}
	return nil
}

var execLine = regexp.MustCompile(`(?m)^Exec\w*=[-@:+!]*(.*)$`)

// unit checks the commands of a systemd unit.
func (c *cluster) unit(b block) error {
	for _, m := range execLine.FindAllStringSubmatch(b.text, -1) {
		if err := c.shell(block{line: b.line, lang: "sh", text: m[1]}); err != nil {
			return err
		}
	}
	return nil
}
