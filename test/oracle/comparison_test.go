package oracle

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

// comparison is the state of a test that sends the same requests to both servers.
type comparison struct {
	oracle
	rounds   int
	intended intentions
	enums    map[string][]string
	// seen has the differences that have occurred.
	seen map[string]bool
	// codes counts upstream's responses by verb and status code. The code is 0 if it panicked.
	codes map[string]map[int]int
	// sequences counts the sequences, and cutShort those that have diverged.
	sequences, cutShort int
}

// newComparison starts both servers. section is the test's key in intended.yaml.
func newComparison(t *testing.T, section string) *comparison {
	return &comparison{
		upstream: server{RoundTripper: newUpstream(t)}, skiff: server{RoundTripper: newSkiff(t)},
		rounds: rounds(t), intended: readIntentions(t, section), seen: map[string]bool{}, codes: map[string]map[int]int{},
	}
}

func (c *comparison) count(verb string, upstream answer) {
	if c.codes[verb] == nil {
		c.codes[verb] = map[int]int{}
	}
	c.codes[verb][upstream.code]++
}

// logCounts shows what was compared, with go test -v.
func (c *comparison) logCounts(t *testing.T) {
	for _, verb := range union(c.codes, nil) {
		t.Logf("%s: responses by code: %v", verb, c.codes[verb])
	}
	t.Logf("%d of %d sequences were cut short", c.cutShort, c.sequences)
	for _, i := range c.intended {
		t.Logf("%d intended differences match %s", i.matches, i.Difference)
	}
}

// finish fails if nearly all requests with one of the verbs were refused, or none, because they then
// compare little. After a long run, it also reports intended differences that did not occur.
func (c *comparison) finish(t *testing.T, verbs ...string) {
	for _, verb := range verbs {
		accepted, refused := c.codes[verb][http.StatusOK]+c.codes[verb][http.StatusCreated], 0
		for code, n := range c.codes[verb] {
			if code >= http.StatusBadRequest {
				refused += n
			}
		}
		if refused == 0 || accepted*10 < refused {
			t.Errorf("%s: upstream has accepted %d requests and refused %d", verb, accepted, refused)
		}
	}
	if c.rounds >= long {
		c.intended.checkUsed(t)
	}
}

// must sends a request that both servers must accept.
func (c *comparison) must(t *testing.T, r request) {
	t.Helper()
	if upstream, skiff := c.ask(t, r); upstream.failure != nil || skiff.failure != nil {
		t.Fatalf("%s %s: upstream: %s, skiff: %s", r.path, show(r.body), message(upstream), message(skiff))
	}
}

// await repeats a request until the responses of both servers contain a text, which shows that
// their caches have caught up.
func (c *comparison) await(t *testing.T, r request, text string) {
	t.Helper()
	for name, s := range map[string]server{"upstream": c.upstream, "skiff": c.skiff} {
		var last response
		err := wait.PollUntilContextTimeout(t.Context(), 50*time.Millisecond, 5*time.Minute, true, func(context.Context) (done bool, err error) {
			last, err = s.send(t, r)
			return strings.Contains(string(last.Body), text), err
		})
		if err != nil {
			t.Fatalf("%s: %s does not return %q: %v: %s", name, r.path, text, err, last.Body)
		}
	}
}

// sequence is a series of requests that depend on the earlier ones.
type sequence struct {
	*comparison
	t *testing.T
	// history has what was given at the start, and the accepted writes.
	history []string
	// diverged is set when the servers may have different objects. Further requests are skipped.
	diverged bool
	// remarks are facts about the next request that intended differences depend on.
	remarks string
	// last is the last object that a write has returned.
	last object
}

func (c *comparison) sequence(t *testing.T, given any) *sequence {
	c.sequences++
	return &sequence{comparison: c, t: t, history: []string{"given " + show(given)}}
}

// same reports the new differences between the responses to a request, including the messages of
// errors. It returns whether both servers have accepted it.
func (s *sequence) same(verb string, r request) bool {
	s.t.Helper()
	if s.diverged {
		return false
	}
	if r.versioned {
		if err := errors.Join(s.upstream.refresh(s.t, r), s.skiff.refresh(s.t, r)); err != nil {
			s.t.Fatal(err)
		}
	}
	upstream, skiff := s.ask(s.t, r)
	s.count(verb, upstream)
	if revision := upstream.revision(); revision != "" && r.writes() {
		// Upstream first tries a write on the object in its cache, and charges quotas for each attempt.
		path, _, _ := strings.Cut(r.path, "?")
		if _, err := s.upstream.send(s.t, get(path+"?resourceVersion="+revision)); err != nil {
			s.t.Fatal(err)
		}
	}
	slices.Sort(upstream.warnings) // schemas are walked in random order
	slices.Sort(skiff.warnings)
	differences := compare(upstream, skiff)
	if len(differences) == 0 && upstream.failure != nil && wording(upstream.failure) != wording(skiff.failure) {
		differences = []difference{{"message", message(upstream), message(skiff)}}
	}
	if len(differences) > 0 && upstream.code == http.StatusInternalServerError {
		cause, _, _ := strings.Cut(message(upstream), " (")
		differences = []difference{{"not the error: " + cause, message(upstream), message(skiff)}}
	}
	sent := r.String()
	for _, d := range differences {
		if name := s.t.Name() + " " + verb + " " + d.what + s.remarks; s.isNews(name) {
			s.t.Errorf("%s\n%s\n%s\nupstream: %s\nskiff:    %s", name, strings.Join(s.history, "\n"), sent, d.upstream, d.skiff)
		}
	}
	if r.writes() && (upstream.failure == nil || skiff.failure == nil) {
		s.history = append(s.history, sent)
		if s.diverged = len(differences) > 0 || upstream.panicked; s.diverged {
			s.cutShort++
		}
		if upstream.body["kind"] != "Scale" && upstream.body["kind"] != "Status" {
			s.last = upstream.body
		}
	}
	return upstream.body != nil && skiff.body != nil
}

func (r request) writes() bool {
	return r.method != http.MethodGet && !strings.Contains(r.path, "dryRun")
}

func (r request) String() string {
	body := []byte(show(r.body))
	if r.rewrite != nil {
		body = r.rewrite(body)
	}
	return fmt.Sprintf("%s %s %s %s", r.method, r.path, r.content, body)
}
