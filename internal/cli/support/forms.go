package support

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// Form says how the content of a report is filtered.
type Form int

const (
	// Text has messages, or lines of Skiff's log.
	Text Form = iota
	// Verbatim is for what only the program or the kernel writes, without citing anybody.
	Verbatim
	// jsonText is a JSON document of Skiff's, and metricsText the format of Prometheus.
	jsonText
	metricsText
)

// filter returns what may go into the archive.
func (s *sieve) filter(form Form, content string) string {
	if form == Verbatim {
		return content
	}
	if form == jsonText {
		if filtered, ok := s.document(content); ok {
			return filtered
		}
	}
	var out strings.Builder
	for line := range strings.Lines(content) {
		if line = strings.TrimSuffix(line, "\n"); form == metricsText {
			out.WriteString(s.metric(line) + "\n")
		} else {
			out.WriteString(s.line(line) + "\n")
		}
	}
	return out.String()
}

// metric filters the values of labels. The names of metrics and labels are the program's.
func (s *sieve) metric(line string) string {
	return replace(s.pair, line, func(m []string) string {
		value := unquote(m[2])
		if isKind := (m[1] == "group" || m[1] == "resource") && s.name.MatchString(value); m[1] != "le" && m[1] != "quantile" && !isKind {
			value = s.value(value)
		}
		return m[1] + "=" + strconv.Quote(value)
	}, func(rest string) string { return rest })
}

// line filters a line of text. Those of Skiff's log may have a prefix of the system's.
func (s *sieve) line(line string) string {
	if at := strings.Index(line, `{"time":`); at >= 0 {
		if record, ok := s.document(line[at:]); ok {
			return s.text(line[:at]) + strings.TrimSpace(record)
		}
	}
	at := strings.Index(line, "level=")
	if at < 0 || !strings.Contains(line[at:], " msg=") {
		return s.text(line)
	}
	return s.text(line[:at]) + replace(s.pair, line[at:], func(m []string) string {
		value := s.attribute(m[1], unquote(m[2]))
		if strings.HasPrefix(m[2], `"`) {
			value = strconv.Quote(value)
		}
		return s.value(m[1]) + "=" + value
	}, s.text)
}

func unquote(text string) string {
	if plain, err := strconv.Unquote(text); err == nil {
		return plain
	}
	return text
}

// nameAttributes are the keys under which Skiff logs the names of objects, which may be gone by now.
var nameAttributes = []string{"pod", "node", "namespace", "container", "server", "service", "volume", "claim", "controller"}

// attribute filters the value of a key in a record of Skiff's.
func (s *sieve) attribute(key, value string) string {
	namespace, name, qualified := strings.Cut(value, "/")
	if slices.Contains(nameAttributes, key) && s.name.MatchString(namespace) && (!qualified || s.name.MatchString(name)) {
		s.allow(value)
	}
	if _, err := strconv.ParseInt(value, 10, 64); err == nil && key != "err" {
		return value
	}
	return s.text(value)
}

// document filters a JSON document of Skiff's. It returns false if text is not one.
func (s *sieve) document(text string) (string, bool) {
	var value any
	in := json.NewDecoder(strings.NewReader(text))
	if in.UseNumber(); in.Decode(&value) != nil {
		return "", false
	}
	filtered, err := json.Marshal(s.walk(value, nil, func(path []string, text string) string { return s.attribute(last(path), text) }))
	return string(filtered) + "\n", err == nil
}

// walk returns a JSON value with filtered keys, and with the results of f in place of its strings. path has the keys
// that lead to the value.
func (s *sieve) walk(value any, path []string, f func(path []string, text string) string) any {
	switch v := value.(type) {
	case string:
		return f(path, v)
	case []any:
		items := make([]any, len(v))
		for i := range v {
			items[i] = s.walk(v[i], path, f)
		}
		return items
	case map[string]any:
		fields := map[string]any{}
		for key, item := range v {
			fields[s.value(key)] = s.walk(item, append(path, key), f)
		}
		return fields
	}
	return value
}

func last(path []string) string {
	if len(path) == 0 {
		return ""
	}
	return path[len(path)-1]
}

var (
	// nameFields have names, which the archive is known to contain.
	nameFields = strings.Fields("name namespace uid nodeName nominatedNodeName host hosts hostname claimName volumeName secretName storageClassName " +
		"runtimeClassName ingressClassName targetNamespace driver")
	// usersMaps have any keys, also those in nameFields.
	usersMaps = strings.Fields("labels annotations matchLabels selector nodeSelector deprecatedTopology")
	// quantityMaps have amounts of resources.
	quantityMaps = strings.Fields("capacity allocatable requests limits allocatedResources")
)

// object filters an object of the API.
func (s *sieve) object(o any) any {
	s.walk(o, nil, func(path []string, text string) string {
		switch key := last(path); {
		case slices.ContainsFunc(path, func(key string) bool { return slices.Contains(usersMaps, key) }):
		case slices.Contains(nameFields, key) && s.name.MatchString(text), (key == "image" || key == "imageID" || key == "names") && s.image.MatchString(text):
			s.allow(text)
		}
		return ""
	})
	return s.walk(o, nil, func(path []string, text string) string {
		parent := last(path[:max(0, len(path)-1)])
		_, notAmount := strconv.ParseUint(text, 10, 64)
		switch {
		case slices.Contains(quantityMaps, parent) && notAmount == nil, parent == "nodeInfo" && strings.HasSuffix(last(path), "Version"), last(path) == "osImage" && parent == "nodeInfo":
			return text
		case last(path) == "reason" && (parent == "" || parent == "conditions") && s.program.hasReason(text):
			return text
		case last(path) == "message":
			return s.text(text)
		}
		return s.value(text)
	})
}
