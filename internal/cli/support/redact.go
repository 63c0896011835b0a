package support

import (
	"encoding/base64"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
)

// Redacted takes the place of a secret.
const Redacted = "[redacted]"

// minSecret is the length below which a text is not searched for. Shorter ones are words and numbers that appear
// everywhere, and the gaps would give them away.
const minSecret = 8

// entrySize is roughly the memory of an entry in a map, in bytes.
const entrySize = 80

// redactor removes secrets from texts.
type redactor struct {
	// secrets are indexed by their first minSecret bytes.
	secrets map[string][]string
	// size is roughly their memory, in bytes.
	size int
	// patterns match what looks like one. They are compiled at their first use.
	patterns []*regexp.Regexp
}

// add adds secrets, in the forms in which logs and messages quote them. Each line of a secret counts as one.
func (r *redactor) add(secrets ...string) {
	for _, secret := range secrets {
		if len(secret) >= minSecret {
			r.index(base64.StdEncoding.EncodeToString([]byte(secret)))
		}
		for line := range strings.Lines(secret) {
			// The first and last lines of keys are what the patterns find others by.
			if line = strings.TrimSpace(line); len(line) >= minSecret && !strings.HasPrefix(line, "-----") {
				quoted := strconv.Quote(line)
				r.index(line, quoted[1:len(quoted)-1], url.QueryEscape(line))
			}
		}
	}
}

func (r *redactor) index(forms ...string) {
	if r.secrets == nil {
		r.secrets = map[string][]string{}
	}
	for i, form := range forms {
		if i == 0 || form != forms[0] {
			r.secrets[form[:minSecret]] = append(r.secrets[form[:minSecret]], form)
			r.size += len(form) + entrySize
		}
	}
}

// addFiles adds the contents of files, as far as they can be read. Of a join token, the last part is secret by itself.
func (r *redactor) addFiles(paths []string) {
	for _, path := range paths {
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > 1<<20 {
			continue
		}
		data, _ := os.ReadFile(path) // what cannot be read is left to the patterns
		text := strings.TrimSpace(string(data))
		if r.add(text); strings.HasPrefix(text, "skiff.") {
			r.add(text[strings.LastIndex(text, ".")+1:])
		}
	}
}

// secretPatterns match secrets by their form. Their groups are what comes before and after it.
var secretPatterns = []string{
	`(?s)()-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|\z)`,
	`(skiff\.[0-9a-f]{64}\.[a-z0-9]{6}\.)[a-z0-9]{16}`, // join tokens
	`()eyJ[\w-]{8,}\.[\w-]{8,}\.[\w-]*`,                // JSON Web Tokens (RFC 7519)
	`(://)[^/\s"]+(@)`,                                 // credentials in URLs
	`(?i)(\b(?:bearer|basic) )[\w.~+/=-]{16,}`,
	`(?i)((?:password|passwd|passphrase|token|secret|(?:secret|access|api)[_-]?key|signature|credentials?)=)(?:\\?"[^"\n]*"|[^\s"\\&,]+)`,
}

// maxEffort limits the comparisons for each byte of a line. A long secret counts as one for every 32 bytes.
const maxEffort = 50

// search hides the known secrets in a line. It hides all of a line that would take too long, because a tenant can make
// thousands of its Secrets match everywhere in its events.
func (r *redactor) search(line string, hide func(from, to int)) {
	effort, end := maxEffort*len(line), 0
	for i := 0; i+minSecret <= len(line); i++ {
		for _, secret := range r.secrets[line[i:i+minSecret]] {
			if effort -= 1 + len(secret)/32; effort < 0 {
				hide(0, len(line))
				return
			}
			if i+len(secret) > end && strings.HasPrefix(line[i:], secret) {
				hide(max(i, end), i+len(secret))
				end = i + len(secret)
			}
		}
	}
}

// redact finds all secrets in the original text before it replaces any. Otherwise, a tenant's Secret with the value
// "password", or with the beginning of another secret, would keep the rest from being found.
func (r *redactor) redact(text string) string {
	hidden := make([]bool, len(text))
	hide := func(from, to int) {
		for i := from; i < to; i++ {
			hidden[i] = true
		}
	}
	start := 0
	for line := range strings.Lines(text) {
		r.search(strings.TrimSuffix(line, "\n"), func(from, to int) { hide(start+from, start+to) })
		start += len(line)
	}
	for _, p := range secretPatterns[len(r.patterns):] {
		r.patterns = append(r.patterns, regexp.MustCompile(p))
	}
	for _, p := range r.patterns {
		for _, m := range p.FindAllStringSubmatchIndex(text, -1) {
			if len(m) > 4 {
				m[1] = m[4]
			}
			hide(m[3], m[1])
		}
	}
	var out strings.Builder
	for i := range len(text) {
		if !hidden[i] {
			out.WriteByte(text[i])
		} else if i == 0 || !hidden[i-1] {
			out.WriteString(Redacted)
		}
	}
	return out.String()
}
