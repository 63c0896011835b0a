package imageshare

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/opencontainers/go-digest"
)

const content = "0123456789"

var layer = Part{Digest: digest.FromString(content), Size: int64(len(content)), Proof: "proof"}

// cluster is a server whose holders behave as their names say.
type cluster []string

func (c cluster) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	var holder string
	Serve(w, r, func(req Request) error {
		switch holder = req.Holder; holder {
		case "":
			Reply(w, Answer{Holders: c, Root: Descriptor{Digest: layer.Digest}})
		case "refusing":
			return Errorf(http.StatusForbidden, "not for you")
		case "broken":
			return errors.New("disk\x1b error")
		case "short":
			Send(w, strings.NewReader(content[req.Offset:4]))
		case "endless":
			Send(w, strings.NewReader(content[req.Offset:]+"more"))
		case "lying":
			Send(w, strings.NewReader("9876543210"[req.Offset:]))
		case "good":
			Send(w, strings.NewReader(content[req.Offset:]))
		}
		return nil
	})
	resp := w.Result()
	switch holder {
	case "silent":
		<-r.Context().Done()
		return nil, r.Context().Err()
	case "stalling":
		body, end := io.Pipe()
		context.AfterFunc(r.Context(), func() { end.CloseWithError(context.Canceled) })
		resp.Body = body
	}
	return resp, nil
}

func registry() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(content)), nil }

// begin begins a pull whose name the registry has resolved.
func begin(t *testing.T, c *Client) *Pull {
	p := c.Begin("shop", "web", "example.com/web:1", false)
	t.Cleanup(p.Close)
	p.Resolved(t.Context(), "linux/arm64", layer.Digest, true)
	return p
}

func fetch(ctx context.Context, p *Pull, registry func() (io.ReadCloser, error)) (string, error) {
	r := p.Open(ctx, layer, registry)
	defer r.Close()
	data, err := io.ReadAll(iotest.HalfReader(r))
	return string(data), err
}

// TestSources checks that whatever a holder does, the next source continues where it has stopped.
func TestSources(t *testing.T) {
	for holders, want := range map[string]struct{ sources, problem string }{
		"":               {},
		"good short":     {"10 bytes from node good", ""},
		"endless":        {"10 bytes from node endless", ""},
		"refusing good":  {"10 bytes from node good", ""},
		"broken good":    {"10 bytes from node good", "node broken has the image, but failed to send it: disk"},
		"short good":     {"6 bytes from node good, 4 bytes from node short", "after 4 of 10 bytes"},
		"short refusing": {"4 bytes from node short, 6 bytes from the registry", "after 4 of 10 bytes"},
		"silent":         {"", "within 2m0s"},
		"stalling":       {"", "less than 2048 KiB in 10s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := begin(t, &Client{Transport: cluster(strings.Fields(holders))})
			for range maxDownloads + 1 { // it would block if downloads kept their slots
				clear(p.received)
				clear(p.failed)
				if got, err := fetch(t.Context(), p, registry); got != content || err != nil {
					t.Errorf("%s: %q, %v", holders, got, err)
				}
			}
			problems := p.Problems()
			if p.Sources() != want.sources || !strings.Contains(problems, want.problem) || (problems == "") != (want.problem == "") || strings.Contains(problems, "\x1b") {
				t.Errorf("%s: sources %q, problems %q, want %+v", holders, p.Sources(), problems, want)
			}
		})
	}
}

func TestLastSourceGetsMoreTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := begin(t, &Client{Transport: cluster{"stalling"}})
		if _, err := fetch(t.Context(), p, nil); err == nil || !strings.Contains(p.Problems(), "less than 64 KiB in 1m0s") {
			t.Errorf("%v; %s", err, p.Problems())
		}
	})
}

func TestCancellationBlamesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := begin(t, &Client{Transport: cluster{"stalling"}})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := fetch(ctx, p, registry); !errors.Is(err, context.DeadlineExceeded) || p.Problems() != "" {
			t.Errorf("%v; %s", err, p.Problems())
		}
	})
}

func TestSeek(t *testing.T) {
	for _, holders := range []cluster{nil, {"good"}} {
		r := begin(t, &Client{Transport: holders}).Open(t.Context(), layer, registry)
		_, _ = r.Read(make([]byte, 2))
		_, err := r.Seek(7, io.SeekStart)
		if rest, _ := io.ReadAll(r); string(rest) != "789" || errors.Join(err, r.Close()) != nil {
			t.Errorf("%v: %q, %v", holders, rest, err)
		}
	}
}

// TestWrongContent checks that a node that has lied is left out of all pulls for an hour.
func TestWrongContent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Client{Transport: cluster{"lying", "good"}}
		intact := func(p *Pull) bool {
			got, _ := fetch(t.Context(), p, registry)
			return got == content
		}
		if p := begin(t, c); intact(p) || !p.Retry(layer.Digest) || !intact(p) || p.Sources() != "10 bytes from node good" {
			t.Errorf("the second attempt has %s", p.Sources())
		}
		if !intact(begin(t, c)) {
			t.Error("the next pull uses the node again")
		}
		time.Sleep(distrustTime + time.Second)
		if intact(begin(t, c)) {
			t.Error("the node is never used again")
		}
	})
}

// TestRetry checks that an honest node is not blamed for content that it has only completed, and that attempts end.
func TestRetry(t *testing.T) {
	c := &Client{Transport: cluster{"short", "good"}}
	p := begin(t, c)
	_, _ = fetch(t.Context(), p, registry)
	if !p.Retry(layer.Digest) || c.distrusts("good") {
		t.Error("no retry, or the last sender is blamed")
	}
	_, _ = fetch(t.Context(), p, registry)
	if !p.Retry("") || len(p.usable()) > 0 || p.Retry("") {
		t.Error("after another error, the registry does not get exactly one attempt")
	}
}

// TestFind checks that other nodes only say what a name means if the pull allows it.
func TestFind(t *testing.T) {
	for _, tc := range []struct {
		byName   bool
		holders  cluster
		registry Registry
		want     string // found, and the unused node
	}{
		{true, cluster{"good"}, NotAsked, "true "},
		{true, cluster{"good"}, Unavailable, "true "},
		{true, nil, Unavailable, "false "},
		{false, cluster{"good"}, NotAsked, "false "},
		{false, cluster{"good"}, Refused, "false good"},
	} {
		p := (&Client{Transport: tc.holders}).Begin("shop", "web", "example.com/web:1", tc.byName)
		root, ok := p.Find(t.Context(), "linux/arm64", tc.registry)
		_, found := p.Found()
		unused, _ := p.Unused()
		if got := fmt.Sprint(ok, " ", unused); got != tc.want || found != ok || (root.Digest == layer.Digest) != ok {
			t.Errorf("%+v: %s, root %s", tc, got, root.Digest)
		}
	}
}
