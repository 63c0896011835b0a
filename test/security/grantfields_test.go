package security

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"

	"skiff/test/e2e/host"
)

var (
	// addressInName matches the words of a field's name, and addressInText its description.
	addressInName = regexp.MustCompile(`(?i)\b(ips?|cidrs?|\w*address\w*|hosts?|hostnames?|ports?|portals?|\w*domains?|\w*servers?|endpoints?|urls?|uris?|fqdn|dns|networks?|monitors|gateway|registry|repo)\b`)
	addressInText = regexp.MustCompile(`\b(IP|IPs|IPv[46]|CIDRs?|URLs?|URIs?|FQDN)\b|(?i)\b(host ?names?|domain names?|dns names?|search domains?|port numbers?|network address|host:port)\b`)
	wordStart     = regexp.MustCompile(`IPs?|CIDRs?|URLs?|URIs?|DNS|FQDN|[A-Z]+[a-z]*`)
)

// namesAddress reports whether a field may have an address, a port or a host name. It errs on the side of yes.
// Objects are left to their fields.
func namesAddress(f *apiField) bool {
	if strings.HasSuffix(f.typ, "object") || f.typ == "boolean" && !strings.HasPrefix(f.name, "host") {
		return false
	}
	words := func(name string) string { return wordStart.ReplaceAllString(name, " $0 ") }
	owner := f.owner[strings.LastIndex(f.owner, ".")+1:]
	isValue := slices.Contains([]string{"name", "value", "number", "start", "end"}, f.name)
	return addressInName.MatchString(words(f.name)) || isValue && addressInName.MatchString(words(owner)) ||
		addressInText.MatchString(f.schema.Description) || slices.Contains([]string{"ipv4", "ipv6", "cidr", "hostname", "uri"}, f.schema.Format)
}

// TestEveryAddressIsDecided checks that testdata/grants.txt says, for each field of the API that names an address, a port or a
// host, what a tenant gets by it.
func TestEveryAddressIsDecided(t *testing.T) {
	t.Parallel()
	record, err := txtar.ParseFile("testdata/grants.txt")
	if err != nil {
		t.Fatal(err)
	}
	decided := map[string]string{}
	for _, decision := range record.Files {
		for _, field := range checkDecision(t, decision) {
			if other, twice := decided[field]; twice {
				t.Errorf("%s is in the decisions %q and %q", field, other, decision.Name)
			}
			decided[field] = decision.Name
		}
	}
	for _, f := range apiFields(t) {
		if _, ok := decided[f.String()]; !ok && namesAddress(f) {
			t.Errorf("no decision: %s (%s): %.90q", f, f.typ, f.schema.Description)
		}
		delete(decided, f.String())
	}
	for field, decision := range decided {
		t.Errorf("the decision %q is for %s, which the API does not have", decision, field)
	}
}

// checkDecision returns the fields of a decision. It needs a reason and, if Skiff has to enforce it, tests that exist.
func checkDecision(t *testing.T, decision txtar.File) (fields []string) {
	t.Helper()
	var reasons, tests int
	for line := range strings.Lines(string(decision.Data)) {
		switch words := strings.Fields(line); {
		case len(words) == 0:
		case words[0] == "#":
			reasons++
		case words[0] == "test" && len(words) == 3:
			tests++
			checkTestExists(t, words[1], words[2])
		default:
			fields = append(fields, words...)
		}
	}
	kind, _, _ := strings.Cut(decision.Name, ":")
	switch {
	case kind != "granted" && kind != "cluster" && kind != "outgoing" && kind != "inert":
		t.Errorf("the decision %q is of none of the kinds that the file explains", decision.Name)
	case reasons == 0 || len(fields) == 0:
		t.Errorf("the decision %q has no reason, or no fields", decision.Name)
	case kind == "granted" && tests == 0:
		t.Errorf("the decision %q names no test", decision.Name)
	}
	return fields
}

func checkTestExists(t *testing.T, file, name string) {
	t.Helper()
	root, err := host.ProjectRoot()
	if err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(filepath.Join(root, file)); err != nil || !strings.Contains(string(text), "\nfunc "+name+"(t *testing.T)") {
		t.Errorf("%s has no %s: %v", file, name, err)
	}
}
