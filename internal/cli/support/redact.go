package support

import (
	"cmp"
	"encoding/base64"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Redacted takes the place of a secret.
const Redacted = "[redacted]"

// minSecret is the length below which a text is not searched for. Shorter ones are words and numbers that appear
// everywhere, and the gaps would give them away.
const minSecret = 8

// redactor removes secrets from texts.
type redactor struct {
	secrets []string
	// known replaces the secrets, and patterns match what looks like one. Both are made at their first use.
	known    *strings.Replacer
	patterns []*regexp.Regexp
}

// add adds secrets, in the forms in which logs and messages quote them. Each line of a secret counts as one.
func (r *redactor) add(secrets ...string) {
	r.known = nil
	for _, secret := range secrets {
		if len(secret) >= minSecret {
			r.secrets = append(r.secrets, base64.StdEncoding.EncodeToString([]byte(secret)))
		}
		for line := range strings.Lines(secret) {
			// The first and last lines of keys are what the patterns find others by.
			if line = strings.TrimSpace(line); len(line) >= minSecret && !strings.HasPrefix(line, "-----") {
				quoted := strconv.Quote(line)
				r.secrets = append(r.secrets, line, quoted[1:len(quoted)-1], url.QueryEscape(line))
			}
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

func (r *redactor) redact(text string) string {
	if r.known == nil {
		// A secret may begin with another one.
		slices.SortFunc(r.secrets, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) })
		var pairs []string
		for _, secret := range slices.Compact(slices.Clone(r.secrets)) {
			pairs = append(pairs, secret, Redacted)
		}
		r.known = strings.NewReplacer(pairs...)
	}
	for _, p := range secretPatterns[len(r.patterns):] {
		r.patterns = append(r.patterns, regexp.MustCompile(p))
	}
	text = r.known.Replace(text)
	for _, p := range r.patterns {
		text = p.ReplaceAllString(text, "${1}"+Redacted+"${2}")
	}
	return text
}
