package translate

import (
	"cmp"
	"encoding/base64"
	"errors"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/types"
)

// variables are those of a container.
type variables struct {
	open, secret map[string]string
	// known are the project's secrets by name.
	known map[string]string
}

var (
	secretName = regexp.MustCompile(`(?i)pass(w|phrase|$|_)|pwd.|.pwd|_pw$|secret|token|key($|s|_)|salt|pepper|credential|private|dsn|connection_?string|auth$`)
	// notSecret matches the names of settings about secrets, and urlPassword a URL with a password.
	notSecret   = regexp.MustCompile(`(?i)_(file|path|dir|enabled?)$`)
	urlPassword = regexp.MustCompile(`://[^/@\s]*:[^/@\s]+@|(?i)password=`)
	secretKey   = regexp.MustCompile(`^[\w-][\w.-]{0,252}$`)
)

func isSecret(name, value string) bool {
	return value != "" && (secretName.MatchString(name) && !notSecret.MatchString(name) || urlPassword.MatchString(value))
}

// knownSecrets returns the secrets in .env that are long enough to be recognized in other values.
func (t *translator) knownSecrets() map[string]string {
	const shortest = 8
	known := maps.Clone(t.Environment)
	maps.DeleteFunc(known, func(name, value string) bool {
		return len(value) < shortest || !isSecret(name, value) || !secretKey.MatchString(name)
	})
	return known
}

func (t *translator) hasSecret(text string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(t.secrets)), func(secret string) bool { return strings.Contains(text, secret) })
}

// variablesOf takes everything in an env_file for a secret, because that is what such files are for.
func (t *translator) variablesOf(s *service) *variables {
	v := &variables{open: map[string]string{}, secret: map[string]string{}, known: t.secrets}
	own := s.Environment.Resolve(t.Environment.Resolve).ToMapping()
	lookup := func(name string) (string, bool) {
		if value, ok := t.Environment[name]; ok {
			return value, true
		}
		return own.Resolve(name)
	}
	for _, f := range s.EnvFiles {
		if err := t.Files.ReadVariables(f.Path, f.Format, v.secret, lookup); err != nil && (bool(f.Required) || !errors.Is(err, fs.ErrNotExist)) {
			t.refuse(s.where+".env_file", "%v", err)
		}
	}
	for name := range s.Environment { // one without a value removes that of a file
		delete(v.secret, name)
	}
	for name, value := range own {
		if isSecret(name, value) || t.hasSecret(value) || !utf8.ValidString(value) {
			v.secret[name] = value
		} else {
			v.open[name] = value
		}
	}
	return v
}

// hideSecrets replaces the project's secrets in a word of a command by references to variables.
func (v *variables) hideSecrets(word string) string {
	var pairs []string
	for _, name := range slices.SortedStableFunc(slices.Values(sorted(v.known)), func(a, b string) int { return len(v.known[b]) - len(v.known[a]) }) {
		value := v.known[name]
		if !strings.Contains(word, value) || strings.Contains(word, "$") {
			continue
		}
		if v.secret[name] != value {
			name = "COMPOSE_" + name // the program may give the plain name a meaning
			v.secret[name] = value
		}
		pairs = append(pairs, value, "$("+name+")")
	}
	return strings.NewReplacer(pairs...).Replace(word)
}

// environment returns the fields for the variables, and adds their Secret.
func (t *translator) environment(s *service, v *variables) object {
	name := t.name("Secret", s.where, s.container+"-env")
	var env, from []object
	for _, key := range sorted(v.open) {
		env = append(env, object{"name", key, "value", escape(v.open[key])})
	}
	data := map[string]string{}
	for _, key := range sorted(v.secret) {
		if data[secretKeyOf(key)] = v.secret[key]; secretKeyOf(key) != key {
			env = append(env, object{"name", key, "valueFrom", object{"secretKeyRef", object{"name", name, "key", secretKeyOf(key)}}})
		}
	}
	for _, key := range slices.Concat(sorted(v.open), sorted(v.secret)) {
		if key == "" || strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r > '~' || r == '=' }) {
			t.refuse(s.where+".environment", "%q cannot be the name of a variable", key)
		}
	}
	if len(data) > 0 {
		t.addData(s, "Secret", name, nil, data)
		from = []object{{"secretRef", object{"name", name}}}
	}
	return object{"envFrom", from, "env", env}
}

// secretKeyOf returns a valid key for a Secret or a ConfigMap.
func secretKeyOf(name string) string {
	if secretKey.MatchString(name) {
		return name
	}
	return label(name) + "-" + hash(name)
}

// addData adds a Secret or a ConfigMap that a service uses.
func (t *translator) addData(s *service, kind, name string, annotations, data map[string]string) {
	text, binary := map[string]string{}, map[string]string{}
	for _, key := range sorted(data) {
		if s.inputs = append(s.inputs, key, hash(data[key])); utf8.ValidString(data[key]) {
			text[key] = data[key]
		} else {
			binary[key] = base64.StdEncoding.EncodeToString([]byte(data[key]))
		}
	}
	metadata := object{"annotations", annotations}
	if kind == "ConfigMap" {
		t.add("v1", kind, name, metadata, "data", text, "binaryData", binary)
		return
	}
	// Not stringData: applying it again would not remove the keys that are gone.
	for key, value := range text {
		binary[key] = base64.StdEncoding.EncodeToString([]byte(value))
	}
	t.add("v1", kind, name, metadata, "data", binary)
}

// readLabels adds those of label_file and deploy.
func (t *translator) readLabels(s *service) {
	labels := types.Mapping{}
	for _, path := range s.LabelFiles {
		if err := t.Files.ReadVariables(path, "", labels, labels.Resolve); err != nil {
			t.refuse(s.where+".label_file", "%v", err)
		}
	}
	maps.Copy(labels, cmp.Or(s.Deploy, &types.DeployConfig{}).Labels)
	maps.Copy(labels, s.Labels)
	s.Labels = types.Labels(labels)
}
