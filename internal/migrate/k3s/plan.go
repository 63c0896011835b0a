package k3s

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"

	"skiff/internal/printable"
)

// Target has Skiff's directories on this box.
type Target struct{ DataDir, ConfigDir string }

// Plan is what becomes of k3s's settings and files.
type Plan struct {
	// Config has Skiff's settings, except for data-dir, server and token. Callers may add keys.
	Config map[string]any
	// Settings has a line for each setting of k3s, and for the defaults in which it differs from Skiff.
	Settings []Line
	Files    []File
	// Skipped has a line for each file of the user that stays behind, or that needs attention.
	Skipped []Line

	node *Node
	to   Target
	// staticPods is the staticPodPath of a KubeletConfiguration.
	staticPods string
	// errs are the errors of reading files.
	errs []error
}

// Outcome is what becomes of a setting or a file.
type Outcome int

const (
	// Kept has a counterpart.
	Kept Outcome = iota
	// Needless needs none.
	Needless
	// Lost cannot come, but the move can go on.
	Lost
	// Blocks must stop the move, because data or access would be lost or exposed.
	Blocks
)

func (o Outcome) String() string { return [...]string{"kept", "needless", "lost", "blocks"}[o] }

// Line is a line of the report. It never contains a secret.
type Line struct {
	// What is a setting with its value, such as "flannel-backend: none", or a file.
	What string
	// Source is the file that has the setting, or "default".
	Source string
	// Text is the counterpart or the reason. For Blocks, it also says what to do.
	Text    string
	Outcome Outcome

	traits trait
	note   string
	// became has the settings of Skiff that the line stands for.
	became []assignment
}

// assignment is one value of a key in Skiff's configuration.
type assignment struct{ key, value string }

const (
	sourceDefault = "default"
	hidden        = "(hidden)"
)

// Plan works out what becomes of the node's settings and files. Call Check before you rely on it.
func (n *Node) Plan(to Target) (*Plan, error) {
	p := &Plan{Config: map[string]any{}, node: n, to: to}
	p.kubeletFiles() // first, because flags override them
	table := keys()
	for _, s := range n.Settings {
		k, known := table.find(s.Key)
		switch {
		case !known:
			k = lost(s.Key, secret, "Skiff does not know this setting; k3s ignores it too, unless it is new")
		case n.Agent && !k.is(agent):
			k = needless(s.Key, k.traits, "an agent ignores it")
		case k.is(snapshots) && n.Datastore() != Etcd:
			k = needless(s.Key, k.traits, "k3s ignores it without its etcd")
		case k.is(boolean) && !isTrue(s.value()) && s.Key != "tls-san-security":
			k = needless(s.Key, k.traits, "it is off")
		}
		p.apply(k, s.Key+": ", s)
	}
	p.defaults()
	p.environment()
	p.unit()
	p.registries()
	p.containerdFiles()
	p.userFiles()
	p.checkTargets()
	if len(p.errs) > 0 {
		return nil, fmt.Errorf("read k3s's files: %w", p.errs[0])
	}
	return p, nil
}

// apply adds the line for a setting, and its counterpart.
func (p *Plan) apply(k key, prefix string, s Setting) {
	if k.is(commas) {
		s.Values = splitCommas(s.Values)
	} else if !k.is(list) {
		s.Values = []string{s.value()}
	}
	shown := strings.Join(s.Values, ", ")
	if k.is(secret) {
		shown = hidden
	}
	p.begin(prefix+shown, s.Source, k.traits)
	if strings.Join(s.Values, "") == "" {
		p.say(Needless, "it is empty")
		return
	}
	if k.outcome != Kept || k.convert == nil {
		p.say(k.outcome, k.hint)
	}
	if k.convert != nil {
		k.convert(p, s)
	}
}

// begin adds a line, to which say and set then apply.
func (p *Plan) begin(what, source string, t trait) {
	p.Settings = append(p.Settings, Line{What: printable.Text(what), Source: source, traits: t})
}

func (p *Plan) last() *Line { return &p.Settings[len(p.Settings)-1] }

// dropLast removes the last line, for a setting whose values get a line each.
func (p *Plan) dropLast() { p.Settings = p.Settings[:len(p.Settings)-1] }

func (p *Plan) say(o Outcome, note string) {
	l := p.last()
	l.Outcome, l.note = o, note
	l.write()
}

// write sets the line's text.
func (l *Line) write() {
	var b strings.Builder
	for i, a := range l.became {
		switch {
		case i == 0:
			b.WriteString(a.key + ": ")
		case a.key != l.became[i-1].key:
			b.WriteString("; " + a.key + ": ")
		default:
			b.WriteString(", ")
		}
		if l.traits&secret != 0 {
			a.value = hidden
		}
		b.WriteString(a.value)
	}
	if b.Len() > 0 && l.note != "" {
		b.WriteString("; ")
	}
	l.Text = printable.Text(b.String() + withoutLinks(l.note))
}

// accumulates reports whether several settings of k3s can add values to a key of Skiff. For others, the last one wins.
func accumulates(key string) bool {
	return slices.Contains([]string{"disable", "enable", "tls-san", "node-label", "node-taint", "external-ip-cidr"}, key)
}

// set gives a key of Skiff values, for the last line.
func (p *Plan) set(key string, values ...string) {
	if !accumulates(key) && !slices.Equal(p.values(key), values) {
		p.unset(key, nil, func(l *Line) { l.Outcome, l.note = Needless, "overridden by "+p.last().What })
	}
	l := p.last()
	for _, value := range values {
		l.became = append(l.became, assignment{key, value})
	}
	l.write()
	p.update(key)
}

// unset removes some values of a key, or all for nil, and calls explain for the lines that had them.
func (p *Plan) unset(key string, values []string, explain func(*Line)) {
	for i := range p.Settings {
		l := &p.Settings[i]
		had := len(l.became)
		l.became = slices.DeleteFunc(l.became, func(a assignment) bool { return a.key == key && (values == nil || slices.Contains(values, a.value)) })
		if len(l.became) < had {
			explain(l)
			l.write()
		}
	}
	p.update(key)
}

// values returns what the lines have given a key.
func (p *Plan) values(key string) (values []string) {
	for _, l := range p.Settings {
		for _, a := range l.became {
			if a.key == key && !slices.Contains(values, a.value) {
				values = append(values, a.value)
			}
		}
	}
	return values
}

func (p *Plan) update(key string) {
	switch values := p.values(key); {
	case len(values) == 0:
		delete(p.Config, key)
	case len(values) > 1 || accumulates(key):
		p.Config[key] = values
	case values[0] == "true" || values[0] == "false":
		p.Config[key] = values[0] == "true"
	default:
		p.Config[key] = values[0]
		if n, err := strconv.ParseInt(values[0], 10, 32); err == nil && strconv.FormatInt(n, 10) == values[0] {
			p.Config[key] = n
		}
	}
}

// Add adds a setting of Skiff that something in the cluster asks for, with a line. k3s's own settings come first.
func (p *Plan) Add(source, key string, values ...string) {
	have := p.values(key)
	values = slices.DeleteFunc(slices.Clone(values), func(v string) bool { return slices.Contains(have, v) })
	if len(values) == 0 || len(have) > 0 && !accumulates(key) {
		return
	}
	p.begin(source, "the cluster", 0)
	p.set(key, values...)
	if key == "disable" && slices.Contains(values, "ingress") {
		p.unset("enable", []string{"traefik"}, func(l *Line) { l.Outcome, l.note = Needless, "overridden by "+source })
	}
}

// Blockers returns the lines that must stop a move.
func (p *Plan) Blockers() []Line {
	return slices.DeleteFunc(slices.Concat(p.Settings, p.Skipped), func(l Line) bool { return l.Outcome != Blocks })
}

// ConfigYAML returns the content of Skiff's config.yaml, which may contain secrets.
func (p *Plan) ConfigYAML() []byte {
	text, _ := yaml.Marshal(p.Config) // it only has strings, numbers and lists
	return append([]byte("# Converted from the settings of k3s by skiff migrate k3s.\n"), text...)
}

// Check removes the settings that Skiff would not start with, and says why in their lines. parse is Skiff's own
// parser for a configuration file: each line of its error names a key.
func (p *Plan) Check(parse func(config []byte) error) error {
	for {
		config := p.ConfigYAML()
		for _, f := range slices.Backward(p.Files) { // the copies do not exist yet
			if f.Kind == NamedFile {
				config = bytes.ReplaceAll(config, []byte(" "+f.named+"\n"), []byte(" "+f.original+"\n"))
			}
		}
		err := parse(config)
		if err == nil {
			return nil
		}
		// Further errors may follow from the first one.
		if first, _, _ := strings.Cut(err.Error(), "\n"); !p.reject(first) {
			return fmt.Errorf("the settings converted from k3s's are not valid: %w", err)
		}
	}
}

// reject removes the key that an error names first or, of a list, the values that it names.
func (p *Plan) reject(reason string) bool {
	words := strings.FieldsFunc(reason, func(r rune) bool { return strings.ContainsRune(` ,;"`, r) })
	known := slices.Collect(maps.Keys(p.Config))
	for i, word := range words {
		key := strings.TrimLeft(strings.TrimSuffix(word, ":"), "-")
		if !slices.Contains(known, key) || len(p.values(key)) == 0 {
			continue
		}
		// What follows a rejected value is often the list of valid ones.
		var values []string
		if at := slices.IndexFunc(words[i:], func(w string) bool { return slices.Contains(p.values(key), strings.TrimSuffix(w, ":")) }); at >= 0 {
			values = []string{strings.TrimSuffix(words[i+at], ":")}
		}
		p.unset(key, values, func(l *Line) { l.rejected(reason) })
		return true
	}
	return false
}

func (l *Line) rejected(reason string) {
	if l.traits&secret != 0 {
		reason = "its value is not valid"
	}
	if l.Outcome, l.note = Lost, "Skiff refuses this: "+reason; l.traits&vital != 0 {
		l.Outcome, l.note = Blocks, l.note+"; change it in k3s first"
	}
}
