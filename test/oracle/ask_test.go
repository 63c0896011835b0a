package oracle

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// oracle has the two API servers that get the same requests.
type oracle struct{ upstream, skiff server }

type server struct {
	http.RoundTripper
	// revision is the resourceVersion of the object that is updated.
	revision string
}

// request is an API request.
type request struct {
	method, path string
	// accept and content are media types, application/json by default.
	accept, content string
	body            map[string]any
	// rewrite may replace the JSON of the body, for what a map cannot express.
	rewrite func([]byte) []byte
	// versioned means that the request contains the resourceVersion of the stored object.
	versioned bool
}

// object is a JSON object.
type object = map[string]any

const (
	mediaJSON  = "application/json"
	mediaMerge = string(types.MergePatchType)
	mediaApply = string(types.ApplyYAMLPatchType)
)

func get(path string) request { return request{method: http.MethodGet, path: path} }

func post(path string, body object) request {
	return request{method: http.MethodPost, path: path, body: body}
}

func patchOf(path, content string, body object) request {
	return request{method: http.MethodPatch, path: path, content: content, body: body}
}

// answer is a server's response, without data that always differs between servers.
type answer struct {
	code     int
	warnings []string
	body     map[string]any
	// failure is the body of an error.
	failure *metav1.Status
	// panicked means that there is no response, because the server's code panicked.
	panicked bool
}

// ask sends a request to both servers. Of several fields that a schema does not declare, a server
// reports a random one, so such a refused request is repeated until both name the same.
func (o *oracle) ask(t *testing.T, r request) (upstream, skiff answer) {
	t.Helper()
	const undeclared, tries = "field not declared in schema", 1000
	for range tries {
		upstream, skiff = o.askOnce(t, r)
		if !strings.Contains(message(upstream), undeclared) || !strings.Contains(message(skiff), undeclared) || wording(upstream.failure) == wording(skiff.failure) {
			break
		}
	}
	return upstream, skiff
}

// askOnce sends a request to both servers concurrently.
func (o *oracle) askOnce(t *testing.T, r request) (upstream, skiff answer) {
	t.Helper()
	var both sync.WaitGroup
	var failed error
	both.Go(func() { upstream, failed = o.upstream.do(t, r) })
	skiff, err := o.skiff.do(t, r)
	both.Wait()
	if failed != nil || err != nil {
		t.Fatalf("%s %s: upstream: %v, skiff: %v", r.method, r.path, failed, err)
	}
	return upstream, skiff
}

// revision returns the resourceVersion of the object in the response.
func (a answer) revision() string {
	meta, _ := a.body["metadata"].(map[string]any)
	revision, _ := meta["resourceVersion"].(string)
	return revision
}

func (s *server) do(t *testing.T, r request) (answer, error) {
	raw, err := s.send(t, r)
	for i := 0; i < 10 && err == nil && r.versioned && raw.Code == http.StatusConflict; i++ { // a controller has written the object
		if err = s.refresh(t, r); err == nil {
			raw, err = s.send(t, r)
		}
	}
	if errors.Is(err, io.EOF) {
		return answer{panicked: true}, nil
	}
	if err != nil {
		return answer{}, err
	}
	raw.Body = masked(raw.Body)
	a := answer{code: raw.Code, warnings: raw.Warnings}
	if a.code >= http.StatusBadRequest {
		a.failure = &metav1.Status{}
		return a, json.Unmarshal(raw.Body, a.failure)
	}
	if err := json.Unmarshal(raw.Body, &a.body); err != nil {
		return a, fmt.Errorf("%w: %s", err, raw.Body)
	}
	return a, nil
}

// refresh reads the resourceVersion of the object that r updates.
func (s *server) refresh(t *testing.T, r request) error {
	path, _, _ := strings.Cut(r.path, "?")
	raw, err := s.send(t, request{method: http.MethodGet, path: path})
	if err != nil {
		return err
	}
	var now answer
	err = json.Unmarshal(raw.Body, &now.body)
	s.revision = now.revision()
	return err
}

// response is an unmodified response.
type response struct {
	Code     int
	Warnings []string
	Body     []byte
}

func (s *server) send(t *testing.T, r request) (response, error) {
	body := r.body
	if r.versioned {
		body = maps.Clone(body)
		meta, _ := body["metadata"].(map[string]any)
		meta = maps.Clone(meta)
		if meta == nil {
			meta = map[string]any{}
		}
		meta["resourceVersion"] = s.revision
		body["metadata"] = meta
	}
	b, err := json.Marshal(body)
	if err != nil {
		return response{}, err
	}
	if r.rewrite != nil {
		b = r.rewrite(b)
	}
	req, err := http.NewRequestWithContext(t.Context(), r.method, "http://oracle"+r.path, bytes.NewReader(b))
	if err != nil {
		return response{}, err
	}
	req.Header.Set("User-Agent", manager)
	req.Header.Set("Accept", or(r.accept, mediaJSON))
	req.Header.Set("Content-Type", or(r.content, mediaJSON))
	resp, err := s.RoundTrip(req)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return response{resp.StatusCode, resp.Header.Values("Warning"), text}, err
}

func or(s, otherwise string) string {
	if s == "" {
		return otherwise
	}
	return s
}
