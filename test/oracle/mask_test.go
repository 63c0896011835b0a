package oracle

import (
	"regexp"
	"time"
)

// masks match values that servers choose: UIDs, random names, addresses and ports of services, and
// times.
var masks = []struct {
	what *regexp.Regexp
	with string
}{
	{regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}`), "UID"},
	{regexp.MustCompile(`kube-api-access-[a-z0-9]{5}`), "kube-api-access-XXXXX"},
	{regexp.MustCompile(`selfType\d+`), "selfType"},                                         // the type of self in a validation rule
	{regexp.MustCompile(`pkg/runtime/scheme\.go:\d+`), "pkg/api/legacyscheme/scheme.go:30"}, // as in a release, which is not built from modules
	{regexp.MustCompile(`\b10\.43\.\d+\.\d+\b`), "10.43.0.0"},
	{regexp.MustCompile(`([nN]odePort":|:)3\d{4}\b`), "${1}30000"},
	{regexp.MustCompile(`"(\d+s|[2-9]m(\d+s)?)"`), `"0s"`}, // ages of what the test made
}

var timestamp = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z`)

func masked(b []byte) []byte {
	for _, m := range masks {
		b = m.what.ReplaceAll(b, []byte(m.with))
	}
	return timestamp.ReplaceAllFunc(b, func(text []byte) []byte {
		if at, err := time.Parse(time.RFC3339, string(text)); err == nil && time.Since(at).Abs() < time.Hour {
			return []byte("NOW")
		}
		return text
	})
}
