package support

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"net/netip"
	"regexp"
	"strings"
	"unicode"
)

// sieve is the allow list for texts. It lets pass
//
//   - the words and identifiers of Skiff's own program, except between quotes or brackets, where messages cite their input;
//   - the names of the box's and the cluster's objects;
//   - times, durations, sizes, versions, addresses and small numbers.
//
// Anything else becomes a placeholder, which is the same for the same text throughout an archive.
type sieve struct {
	program *program
	names   map[string]bool
	// key is not kept, so that nobody can try out what a placeholder stands for.
	key                                             string
	shape, number, quoted, chunk, name, image, pair *regexp.Regexp
}

func newSieve(executable []byte) *sieve {
	const quote = `"(?:[^"\\]|\\.)*"`
	return &sieve{
		program: newProgram(executable), names: map[string]bool{}, key: rand.Text(),
		shape: regexp.MustCompile(`^(?:` + strings.Join([]string{
			`\d{4}[-/]\d\d[-/]\d\d(?:T\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[-+]\d\d:?\d\d)?)?`, `\d\d:\d\d:\d\d(?:\.\d+)?`,
			`(?:\d{1,5}(?:\.\d{1,9})?(?:ns|µs|ms|s|m|h|d))+`, `\d{1,10}(?:\.\d{1,3})?(?:[KMGTP]i|[KMGTP]iB|[kKMGT]B|%)`,
			`[KMGT]iB`, `v\d{1,2}(?:(?:alpha|beta)\d)?`, `(?:v|go)?\d{1,3}\.\d{1,3}\.\d{1,3}(?:-(?:dev|rc\.?\d+|\d+))?(?:\+skiff\d+)?`,
			`(?:containerd://|cri-o://|sha256:)[0-9a-f]{64}`,
		}, "|") + `)$`),
		number: regexp.MustCompile(`^\d{1,5}(?:\.\d{1,6})?$`),
		quoted: regexp.MustCompile(`(?s)` + quote + `?|\[[^\]]*\]?|\B'[^']*'?`),
		chunk:  regexp.MustCompile(`\S+`),
		name:   regexp.MustCompile(`^(?:\*\.)?[a-z0-9][a-z0-9.-]{0,252}$`),
		image:  regexp.MustCompile(`^[a-z0-9][a-z0-9._-]*(?::\d+)?(?:/[a-z0-9][a-z0-9._-]*)*(?::\w[\w.-]{0,127})?(?:@sha256:[0-9a-f]{64})?$`),
		pair:   regexp.MustCompile(`([\w.-]+)=(` + quote + `|\S*)`),
	}
}

// maxNames bounds the memory for names. Further ones become placeholders in messages.
const maxNames = 50_000

// allow lets names pass from now on, and their parts between slashes.
func (s *sieve) allow(names ...string) {
	for _, name := range names {
		for part := range strings.SplitSeq(name, "/") {
			if len(s.names) < maxNames {
				s.names[name], s.names[part] = true, true
			}
		}
	}
}

func (s *sieve) placeholder(text string) string {
	mac := hmac.New(sha256.New, []byte(s.key))
	mac.Write([]byte(text))
	return "~" + hex.EncodeToString(mac.Sum(nil)[:3])
}

// text filters a message.
func (s *sieve) text(text string) string {
	return replace(s.quoted, text, func(m []string) string { return s.citation(m[0]) }, func(prose string) string {
		return s.chunk.ReplaceAllStringFunc(prose, func(chunk string) string {
			// A password may consist of punctuation, so there is little that may surround a word.
			word := strings.TrimLeft(chunk, "(<`:")
			core := strings.TrimRight(word, ".,:;)>`!?…")
			if len(chunk)-len(core) > 4 {
				return s.placeholder(chunk)
			}
			return chunk[:len(chunk)-len(word)] + s.value(core) + word[len(core):]
		})
	})
}

// replace returns text with each match of re, and all that is between them, replaced.
func replace(re *regexp.Regexp, text string, match func(groups []string) string, between func(string) string) string {
	var out strings.Builder
	end := 0
	for _, m := range re.FindAllStringSubmatchIndex(text, -1) {
		var groups []string
		for i := 0; i < len(m); i += 2 {
			groups = append(groups, text[m[i]:m[i+1]])
		}
		out.WriteString(between(text[end:m[0]]) + match(groups))
		end = m[1]
	}
	return out.String() + between(text[end:])
}

// citation filters a text with the quotes or brackets around it.
func (s *sieve) citation(cited string) string {
	open, closing := cited[:1], strings.Replace(cited[:1], "[", "]", 1)
	inner := strings.TrimSuffix(cited[1:], closing)
	if cited == Redacted {
		return cited
	}
	if isLocation(inner) && !strings.ContainsFunc(inner, unicode.IsSpace) {
		return open + s.value(inner) + closing
	}
	for part := range strings.FieldsFuncSeq(inner, func(c rune) bool { return strings.ContainsRune(" ,/_()", c) }) {
		if !s.isFact(part) && !s.isFact(inner) && (open != "[" || !s.number.MatchString(part)) {
			return open + s.placeholder(inner) + closing
		}
	}
	return open + inner + closing
}

func isLocation(text string) bool {
	return strings.HasPrefix(text, "/") || strings.Contains(text, "://")
}

// isFact reports whether a text is a known name, or has a harmless shape.
func (s *sieve) isFact(text string) bool {
	if s.names[text] || s.shape.MatchString(text) {
		return true
	}
	if host, port, ok := strings.Cut(text, ":"); ok && s.names[host] && s.number.MatchString(port) {
		return true
	}
	_, notAddr := netip.ParseAddr(text)
	_, notPrefix := netip.ParsePrefix(text)
	_, notAddrPort := netip.ParseAddrPort(text)
	return (notAddr == nil || notPrefix == nil || notAddrPort == nil) && !strings.Contains(text, "%") // a zone is any text
}

// isHarmless is like isFact, but also accepts small numbers and the program's words, by themselves or in a few combinations.
func (s *sieve) isHarmless(text string) bool {
	if len(text) <= 1 || s.isFact(text) || s.number.MatchString(text) {
		return true
	}
	if strings.ContainsFunc(text, unicode.IsSpace) {
		return false
	}
	if flag := strings.TrimPrefix(strings.TrimPrefix(text, "-"), "-"); s.number.MatchString(flag) || s.program.has(flag) {
		return true
	}
	if before, number, ok := strings.Cut(text, ":"); ok && (s.number.MatchString(number) || s.shape.MatchString(number)) { // file.go:12
		return s.isHarmless(before)
	}
	separators := "/(){},*"
	if strings.HasPrefix(text, "system:") {
		separators = ":"
	}
	parts := strings.FieldsFunc(text, func(c rune) bool { return strings.ContainsRune(separators, c) })
	for _, part := range parts {
		if part == text || !s.isHarmless(part) {
			return false
		}
	}
	return len(parts) > 0
}

// value filters a text that is not a sentence, such as a word or the value of a field.
func (s *sieve) value(text string) string {
	if s.isFact(text) {
		return text
	}
	if scheme, rest, ok := strings.Cut(text, "://"); ok {
		// Credentials come before the host, or anywhere after it.
		address := rest[strings.LastIndex(rest, "@")+1:]
		if end := strings.IndexAny(address, "/?#"); end >= 0 && len(address) > end+1 {
			return s.value(scheme) + "://" + s.value(address[:end]) + "/" + s.placeholder(address[end:])
		}
		return s.value(scheme) + "://" + s.value(address)
	}
	if key, assigned, ok := strings.Cut(text, "="); ok && s.isHarmless(key) {
		if assigned != "" && !s.isFact(assigned) && assigned != "true" && assigned != "false" {
			assigned = s.placeholder(assigned)
		}
		return key + "=" + assigned
	}
	if strings.HasPrefix(text, "/") {
		parts := strings.Split(text, "/")
		for i, part := range parts {
			if !s.isHarmless(part) {
				parts[i] = s.placeholder(part)
			}
		}
		return strings.Join(parts, "/")
	}
	if !s.isHarmless(text) {
		return s.placeholder(text)
	}
	return text
}
