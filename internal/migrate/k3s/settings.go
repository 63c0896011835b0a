package k3s

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v2"
)

// Settings are the settings that k3s runs with, in the order in which they first appear.
type Settings []Setting

// Setting is a flag of k3s, or of one of its components.
type Setting struct {
	Key string
	// Values has one value, unless the flag is a list.
	Values []string
	// Source names the files that have set it.
	Source string
}

func (s Setting) value() string { return s.Values[len(s.Values)-1] }

// List returns the values of a key.
func (all Settings) List(key string) []string {
	if i := all.index(key); i >= 0 {
		return all[i].Values
	}
	return nil
}

// Get returns the value of a key, "" if it has none.
func (all Settings) Get(key string) string {
	if i := all.index(key); i >= 0 {
		return all[i].value()
	}
	return ""
}

// Bool reports whether a key is true.
func (all Settings) Bool(key string) bool { return isTrue(all.Get(key)) }

// Disabled reports whether a packaged component or a manifest is disabled.
func (all Settings) Disabled(name string) bool { return slices.Contains(all.List("disable"), name) }

func (all Settings) index(key string) int {
	return slices.IndexFunc(all, func(s Setting) bool { return s.Key == key })
}

// argument returns the value of a component's flag.
func (all Settings) argument(component, flag string) string {
	return arguments(Setting{Values: all.List(component)}).Get(flag)
}

func isTrue(text string) bool {
	b, _ := strconv.ParseBool(text) // k3s does not start with anything else
	return b
}

// put sets a key, or appends to it.
func (all *Settings) put(s Setting, appends bool) {
	switch i := all.index(s.Key); {
	case i < 0:
		*all = append(*all, s)
	case !appends:
		(*all)[i] = s
	default:
		old := &(*all)[i]
		if old.Values = append(old.Values, s.Values...); !strings.HasSuffix(old.Source, s.Source) {
			old.Source += ", " + s.Source
		}
	}
}

// GuardFile is the file in config.yaml.d with which a move keeps k3s from starting. It is not a setting.
const GuardFile = "zz-skiff.yaml"

// ConfigFile returns the path of k3s's config.yaml, which need not exist.
func (n *Node) ConfigFile() string {
	given := parseArguments(keys(), n.Service.command[1:], "")
	path := cmp.Or(n.Service.getenv("K3S_CONFIG_FILE"), given.Get("config"), n.path(configDir, "config.yaml"))
	if strings.Contains(path, "://") {
		return path
	}
	return filepath.Join("/", path)
}

// readSettings merges a service's settings. k3s turns its files into arguments, and puts them before those of the
// command. So arguments win or, for lists, are appended; variables only count where there is neither.
func readSettings(service Service, configFile string) (Settings, error) {
	table := keys()
	given := parseArguments(table, service.command[1:], service.commandFile)
	files, err := readConfigFiles(configFile)
	if err != nil {
		return nil, err
	}
	var all Settings
	for _, s := range append(files, given...) {
		s.Key = longName(s.Key)
		k, _ := table.find(s.Key)
		switch {
		case len(s.Values) == 0:
			continue
		case k.is(commas):
			s.Values = splitCommas(s.Values)
		case !k.is(list):
			s.Values = []string{s.value()}
		}
		all.put(s, k.is(list|commas))
	}
	for _, v := range variables() {
		if set := service.env[v.name]; set.value != "" && all.index(v.key) < 0 {
			all.put(Setting{v.key, []string{set.value}, v.name + " in " + set.file}, false)
		}
	}
	return slices.DeleteFunc(all, func(s Setting) bool { return strings.Join(s.Values, "") == "" }), nil
}

func splitCommas(values []string) (out []string) {
	for part := range strings.SplitSeq(strings.Join(values, ","), ",") {
		if part = strings.TrimSpace(part); part != "" {
			out = append(out, part)
		}
	}
	return out
}

// parseArguments reads a command line. As for all programs in Go, the flags end at a word that is none.
func parseArguments(table table, args []string, source string) (all Settings) {
	hasRole := false
	for i := 0; i < len(args); i++ {
		if !strings.HasPrefix(args[i], "-") || args[i] == "--" {
			if hasRole {
				break
			}
			hasRole = true
			continue
		}
		name, value, hasValue := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		k, known := table.find(longName(name))
		switch {
		case hasValue:
		case k.is(boolean) || i+1 == len(args) || !known && strings.HasPrefix(args[i+1], "-"):
			value = "true"
		default:
			i++
			value = args[i]
		}
		all.put(Setting{longName(name), []string{value}, source}, true)
	}
	return all
}

// readConfigFiles reads config.yaml and then config.yaml.d. A key replaces earlier values, unless it ends in +.
func readConfigFiles(first string) (all Settings, err error) {
	if strings.Contains(first, "://") {
		return nil, errors.New("k3s gets its configuration file from a URL: save it as " + configDir + "/config.yaml, and remove the URL from k3s's service")
	}
	more, _ := filepath.Glob(first + ".d/*") // a name that is no pattern has no such folder
	more = slices.DeleteFunc(more, func(path string) bool {
		return !hasExtension(path, ".yaml", ".yml") || isDir(path) || filepath.Base(path) == GuardFile
	})
	for _, path := range append([]string{first}, more...) {
		text, err := os.ReadFile(path)
		var entries yaml.MapSlice
		if err == nil {
			err = yaml.Unmarshal(text, &entries)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("read k3s's configuration %s: %w", path, err)
		}
		for _, e := range entries {
			key, appends := strings.CutSuffix(fmt.Sprint(e.Key), "+")
			all.put(Setting{key, texts(e.Value), path}, appends)
		}
	}
	return all, nil
}

// texts returns a value of a YAML file as on a command line.
func texts(value any) (out []string) {
	switch v := value.(type) {
	case nil:
	case []any:
		for _, e := range v {
			out = append(out, texts(e)...)
		}
	case float64:
		out = []string{strconv.FormatFloat(v, 'f', -1, 64)}
	default:
		out = []string{strings.TrimSpace(fmt.Sprint(v))}
	}
	return out
}

// arguments returns the flags in a setting like kubelet-arg. k3s allows NAME+=VALUE and NAME-=VALUE to extend its
// own values, which Skiff does not have.
func arguments(s Setting) (all Settings) {
	for _, arg := range s.Values {
		name, value, hasValue := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		if !hasValue {
			value = "true"
		}
		all.put(Setting{strings.TrimRight(name, "+-"), []string{value}, s.Source}, true)
	}
	return all
}

func hasExtension(path string, extensions ...string) bool {
	return slices.ContainsFunc(extensions, func(e string) bool { return strings.HasSuffix(strings.ToLower(path), e) })
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
