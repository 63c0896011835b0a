package cli

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"
	sigsyaml "sigs.k8s.io/yaml"

	"skiff/internal/host/hostnet"
	"skiff/internal/kube/configfile"
)

// restoredConfig is the configuration file of another box, adapted to this one.
type restoredConfig struct {
	text []byte
	// omitted are the settings that were left out, with the reason.
	omitted []string
	// missing are the settings whose files do not exist here.
	missing []string
	// invalid is the error of a file that cannot be parsed, and was not adapted.
	invalid error
}

// adaptConfig adapts the configuration file of another box to this one, where the data directory is
// dir. What does not fit becomes a comment. An invalid file is no reason not to restore the cluster.
func adaptConfig(text []byte, dir string) restoredConfig {
	var values map[string]any
	var doc yaml.Node
	if err := cmp.Or(configfile.Unmarshal(text, &values), yaml.Unmarshal(text, &doc)); err != nil {
		return restoredConfig{text: text, invalid: err}
	}
	r := restoredConfig{}
	reasons, own := map[string]string{}, map[string]any{}
	if dir != defaultDataDir {
		own[flagDataDir] = dir
	}
	for _, key := range keysOf(&doc) {
		texts, err := configTexts(values[key])
		if err != nil {
			continue // the server reports it
		}
		value := strings.Join(texts, ",")
		if key == flagDataDir && filepath.Clean(value) == dir {
			delete(own, key)
			continue
		}
		if reason := r.check(key, value, values["server"] != nil); reason != "" {
			reasons[key] = reason
			if key != flagDataDir {
				r.omitted = append(r.omitted, fmt.Sprintf("%s: %s (%s)", key, shown(key, value), reason))
			}
		}
	}
	adapted, err := omitKeys(text, &doc, values, reasons, own)
	if err != nil {
		return restoredConfig{text: text, invalid: err}
	}
	r.text = adapted
	return r
}

// shown returns a value for messages.
func shown(key, value string) string {
	if secretFlag(key) {
		return "…"
	}
	return value
}

// check returns why a setting of another box does not fit this one, "" if it does. joined reports
// whether the other box had joined a cluster as a further server.
func (r *restoredConfig) check(key, value string, joined bool) string {
	switch kind := restoredKeys[key]; {
	case kind == joinOnce, joined && strings.HasPrefix(key, "token"):
		return "only needed to join or to recover a cluster"
	case kind == otherStore:
		return "set it again to restore into an etcd that has no cluster"
	case kind == dataDirectory:
		return "restored to another directory"
	case kind == ownAddress && !ownAddresses(value):
		return "this box does not have this address"
	case kind == boxFile:
		if file := strings.TrimPrefix(value, "unix://"); strings.HasPrefix(file, "/") {
			if _, err := os.Stat(file); err != nil {
				r.missing = append(r.missing, key+": "+file)
			}
		}
	}
	return ""
}

// ownAddresses reports whether the box has all addresses in a list.
func ownAddresses(list string) bool {
	for text := range strings.SplitSeq(list, ",") {
		a, err := netip.ParseAddr(strings.TrimSpace(text))
		if err == nil && hostnet.CheckOwn("", a.Unmap()) != nil {
			return false
		}
	}
	return true
}

// keysOf returns the top-level keys of a document in their order.
func keysOf(doc *yaml.Node) (keys []string) {
	if len(doc.Content) == 0 {
		return nil
	}
	for i := 0; i+1 < len(doc.Content[0].Content); i += 2 {
		keys = append(keys, doc.Content[0].Content[i].Value)
	}
	return keys
}

// omitKeys turns keys with a reason into comments, and appends other settings. All other lines stay as
// they are.
func omitKeys(text []byte, doc *yaml.Node, values map[string]any, reasons map[string]string, add map[string]any) ([]byte, error) {
	if len(doc.Content) > 0 && doc.Content[0].Style&yaml.FlowStyle != 0 { // one pair of braces, as in JSON
		for key := range reasons {
			delete(values, key)
		}
		maps.Copy(values, add)
		return sigsyaml.Marshal(values)
	}
	// begins maps the first line of each key to the key.
	begins := map[int]string{}
	for i := 0; len(doc.Content) > 0 && i+1 < len(doc.Content[0].Content); i += 2 {
		begins[doc.Content[0].Content[i].Line] = doc.Content[0].Content[i].Value
	}
	var out bytes.Buffer
	key, number := "", 0
	for line := range bytes.Lines(text) {
		number++
		if next, ok := begins[number]; ok {
			key = next
			if reason := reasons[key]; reason != "" {
				fmt.Fprintf(&out, "# Left out by `skiff backup restore`, %s:\n", reason)
			}
		}
		if trimmed := bytes.TrimSpace(line); reasons[key] != "" && len(trimmed) > 0 && trimmed[0] != '#' {
			out.WriteString("# ")
		}
		out.Write(line)
	}
	if len(add) == 0 {
		return out.Bytes(), nil
	}
	if b := out.Bytes(); len(b) > 0 && b[len(b)-1] != '\n' {
		out.WriteString("\n")
	}
	own, err := sigsyaml.Marshal(add)
	out.Write(own)
	return out.Bytes(), err
}
