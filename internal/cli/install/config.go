package install

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v3"
	reader "sigs.k8s.io/yaml" // reads the configuration file in package cli

	"skiff/internal/cli/lastgood"
	"skiff/internal/host/runstate"
)

// ConfigFile is the configuration file that the service reads.
const ConfigFile = "/etc/skiff/config.yaml"

// Setting is a key of the configuration file and its values.
type Setting struct {
	Key string
	// Values are the values as on the command line. A list can have any number of them, other
	// settings have one.
	Values []string
	// List and Bool tell the kinds of settings apart. All others are strings or numbers.
	List, Bool bool
}

// tokenKeys are the settings that are only needed until the box has joined. The token is a secret,
// and the server keeps its own in its data directory.
var tokenKeys = []string{"token", "token-file"}

// config is the change of the configuration file.
type config struct {
	before *Original
	// text is the new content, nil if nothing is to be written.
	text []byte
}

// read finds out what the file will contain.
func (c *config) read(path string, settings []Setting) (err error) {
	if c.before, err = readOriginal(path); err != nil || len(settings) == 0 {
		return err
	}
	var text []byte
	if c.before != nil {
		text = c.before.Content
	}
	c.text, err = editConfig(text, func(m *yaml.Node) {
		for _, s := range settings {
			set(m, s)
		}
	})
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// unchanged reports whether the service would read the same settings.
func (c *config) unchanged() bool {
	return c.text == nil || c.before != nil && bytes.Equal(c.text, c.before.Content)
}

// editedSince reports whether a process runs with other settings than those in the file.
func (c *config) editedSince(s *runstate.State) bool {
	var text []byte
	if c.before != nil {
		text = c.before.Content
	}
	return s.Config != "" && s.Config != lastgood.Split(text).Fingerprint()
}

// writeConfig writes the settings. The file is only for root, because it can have secrets.
func (i *installation) writeConfig(context.Context) error {
	if i.config.text == nil {
		return nil
	}
	return writeFile(i.path(ConfigFile), i.config.text, 0o600)
}

func (i *installation) restoreConfig(context.Context) error {
	if i.config.text == nil {
		return nil
	}
	return i.config.before.restore(i.path(ConfigFile))
}

func (i *installation) forgetToken(context.Context) error { return i.record.forgetToken() }

// ForgetToken removes the token that the installation of a data directory has written to the configuration file,
// because the box has joined. Without one, it does nothing.
func ForgetToken(root, dataDir string) error {
	r, err := ReadRecord(root)
	if err != nil || r == nil || r.DataDir != dataDir {
		return err
	}
	return r.forgetToken()
}

func (r *Record) forgetToken() error {
	if !r.Token {
		return nil
	}
	now, err := readOriginal(r.path(ConfigFile))
	if err != nil || now == nil {
		return err
	}
	text, err := editConfig(now.Content, func(m *yaml.Node) {
		for _, key := range tokenKeys {
			unset(m, key)
		}
	})
	if err != nil {
		return fmt.Errorf("%s: %w", ConfigFile, err)
	}
	if err := writeFile(r.path(ConfigFile), text, now.Mode); err != nil {
		return err
	}
	r.Token = false
	r.Written[ConfigFile] = hash(text)
	return r.write()
}

// editConfig changes the mapping in a YAML document, and keeps comments, blank lines and the order of keys.
func editConfig(text []byte, edit func(*yaml.Node)) ([]byte, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return nil, err
	}
	var kept []byte
	if doc.Kind == 0 { // nothing but comments, which the library drops
		kept = text
		doc = yaml.Node{Kind: yaml.DocumentNode, Content: []*yaml.Node{{Kind: yaml.MappingNode}}}
	}
	m := doc.Content[0]
	if m.Kind != yaml.MappingNode {
		return nil, errors.New("must consist of lines like KEY: VALUE")
	}
	edit(m)
	if len(m.Content) == 0 && doc.HeadComment+doc.FootComment == "" {
		return kept, nil // instead of {}
	}
	b := bytes.NewBuffer(slices.Clone(kept))
	e := yaml.NewEncoder(b)
	e.SetIndent(2)
	if err := errors.Join(e.Encode(&doc), e.Close()); err != nil {
		return nil, err
	}
	return keepLayout(text, b.Bytes()), nil
}

// find returns the index of a key in a mapping, whose nodes are keys and values in turn; -1 if it is
// not there.
func find(m *yaml.Node, key string) int {
	for i := 0; i < len(m.Content); i += 2 {
		if m.Content[i].Value == key {
			return i
		}
	}
	return -1
}

func set(m *yaml.Node, s Setting) {
	value := s.node()
	i := find(m, s.Key)
	if i < 0 {
		m.Content = append(m.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: s.Key}, value)
		return
	}
	value.LineComment, value.FootComment = m.Content[i+1].LineComment, m.Content[i+1].FootComment
	m.Content[i+1] = value
}

func unset(m *yaml.Node, key string) {
	if i := find(m, key); i >= 0 {
		m.Content = slices.Delete(m.Content, i, i+2)
	}
}

func (s Setting) node() *yaml.Node {
	if s.List {
		list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
		for _, v := range s.Values {
			list.Content = append(list.Content, scalar(v))
		}
		return list
	}
	if s.Bool {
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!bool", Value: s.Values[0]}
	}
	return scalar(s.Values[0])
}

// scalar returns a string, or a whole number if it is written like one. It quotes a string that Skiff
// would read as something else, such as "yes".
func scalar(v string) *yaml.Node {
	if n, err := strconv.Atoi(v); err == nil && strconv.Itoa(n) == v {
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!int", Value: v}
	}
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: v}
	var read any
	if err := reader.Unmarshal([]byte(v), &read); err != nil || read != v {
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}
