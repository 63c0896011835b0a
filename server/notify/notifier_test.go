package notify

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skiff/internal/protocol/health"
	"skiff/store/storetest"
)

// TestNextLeaderContinues has a setting on one server only, and a target that is wrong.
func TestNextLeaderContinues(t *testing.T) {
	requests := make(chan string, 10)
	target := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		m := Message{Title: "heartbeat"}
		_ = json.NewDecoder(r.Body).Decode(&m)
		requests <- m.Title
	}))
	defer target.Close()
	s, isServer := storetest.NewMemory(t), func(string) bool { return true }
	(&Service{Server: "a", Store: s, Options: Options{URLs: []string{target.URL, "nonsense"}, Heartbeats: []string{target.URL}}}).Publish(t.Context())
	lost := health.Critical.Problem("NodeLost", "a is lost", "")
	for _, term := range []struct {
		leader  string
		lasting map[string]health.Problem
		want    string
	}{
		{"b", map[string]health.Problem{lost.ID(): lost}, "Skiff on b: a is lost"},
		{"c", map[string]health.Problem{lost.ID(): lost}, ""},
		{"b", nil, "Skiff on b: resolved: a is lost"},
	} {
		leader := &Service{Server: term.leader, Store: s, IsServer: isServer}
		leader.Run(t.Context(), true, func(ctx context.Context, update func(context.Context, map[string]health.Problem)) {
			update(ctx, term.lasting)
			if r, _ := leader.Check(ctx); len(r.Problems) != 1 || r.Problems[0].Name != failing {
				t.Errorf("problems: %+v", r.Problems)
			}
		})
		got := ""
		for len(requests) > 0 {
			got += <-requests
		}
		if before, after, beats := strings.Cut(got, "heartbeat"); !beats || before+after != term.want {
			t.Errorf("got %q, want %q and a heartbeat", got, term.want)
		}
	}
}

func TestSettingOutlivesItsServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Service{Server: "b", Store: storetest.NewMemory(t), IsServer: func(string) bool { return false }}
		for _, end := range []func(){func() { time.Sleep(orphanTime + time.Second) }, func() { s.Options.URLs = []string{"new"} }} {
			(&Service{Server: "a", Store: s.Store, Options: Options{URLs: []string{"old"}}}).Publish(t.Context())
			if problems, o := s.checkOrphans(t.Context()), s.options(t.Context()); len(problems) != 1 || !slices.Equal(o.URLs, []string{"old"}) {
				t.Errorf("at first: %v, %v", problems, o)
			}
			end()
			if problems, o := s.checkOrphans(t.Context()), s.options(t.Context()); len(problems) > 0 || !slices.Equal(o.URLs, s.Options.URLs) {
				t.Errorf("in the end: %v, %v", problems, o)
			}
		}
	})
}

func TestSilences(t *testing.T) {
	crash := &health.Problem{Name: "ContainerCrashing", Subject: health.Object{Kind: "Deployment", Namespace: "home", Name: "wiki-db"}, Applications: []string{"home/wiki"}}
	lost := &health.Problem{Name: "NodeLost", Subject: health.Node("attic"), Applications: []string{"home/wiki"}}
	for match, want := range map[string][2]bool{
		"all": {true, true}, "wiki": {true, false}, "namespace/home": {true, false}, "deploy/wiki-db": {true, false},
		"nodelost": {false, true}, "node/attic": {false, true}, "NodeLost node/cellar": {false, false},
	} {
		if s := (Silence{Match: match}); [2]bool{s.Covers(crash), s.Covers(lost)} != want {
			t.Errorf("%s: want %v", match, want)
		}
	}
	if (Silence{For: time.Hour, Until: time.Now().AddDate(1, 0, 0)}).isActive() {
		t.Error("a clock that has jumped back prolongs a silence")
	}
}

func TestManyProblemsFitOneMessage(t *testing.T) {
	notices := make([]Notice, 400)
	for i := range notices {
		notices[i].Problem = health.Warning.Problem("A", strings.Repeat("ä", 300), strings.Repeat("b", 600))
	}
	if m := (Sender{}).compose(notices); len([]rune(m.Title+m.Text)) > 2000 || !strings.Contains(m.Text, "And 399 more") {
		t.Errorf("%s\n%s", m.Title, m.Text)
	}
}

func TestMail(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	heard := make(chan string, 1)
	go func() {
		var lines []string
		defer func() { heard <- strings.Join(lines, "\n") }()
		conn, err := l.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		c := textproto.NewConn(conn)
		for _, reply := range []string{"220 ready", "250-hello\r\n250 AUTH LOGIN", "334 VXNlcjo=", "334 UGFzczo=", "235 ok", "250 ok", "250 ok", "354 go on", "250 ok"} {
			_ = c.PrintfLine("%s", reply)
			line, _ := c.ReadLine()
			if lines = append(lines, line); strings.HasPrefix(reply, "354") {
				body, _ := c.ReadDotLines()
				lines = append(lines, body...)
			}
		}
	}()
	err = parseTarget("smtp://ann:pw@"+l.Addr().String()+"?to=ann+box@example.com").Send(t.Context(), Sender{Server: "a"}.testMessage())
	got := <-heard
	for _, want := range []string{"AUTH LOGIN\nYW5u\ncHc=", "RCPT TO:<ann+box@example.com>", "Subject: Skiff on a: this is a test", "\n\nWARNING: this is a test"} {
		if err != nil || !strings.Contains(got, want) {
			t.Errorf("%v; %q is missing in\n%s", err, want, got)
		}
	}
}
