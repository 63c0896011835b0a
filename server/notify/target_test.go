package notify

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"skiff/internal/protocol/health"
)

func TestServices(t *testing.T) {
	requests := make(chan string, 1)
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, password, _ := r.BasicAuth()
		requests <- password + r.RequestURI + " " + string(body)
	}))
	defer s.Close()
	for target, want := range map[string]string{
		"http://HOST/hook?a=b":              `^/hook\?a=b .*"problems":\[{"name":"Test"`,
		"ntfy+http://:token@HOST/home":      `^token/ .*"topic":"home"`,
		"gotify+http://HOST/gotify/token":   `^/gotify/message\?token=token .*"title":"Skiff on a: `,
		"slack+http://HOST/services/x":      `^/services/x {"text":"\*Skiff on a: `,
		"telegram+http://1:x@HOST?chat=-42": `^/bot1:x/sendMessage {"chat_id":"-42"`,
		"alertmanager+http://HOST":          `^/api/v2/alerts \[.*"alertname":"Test"`,
	} {
		if err := parseTarget(strings.Replace(target, "HOST", s.Listener.Addr().String(), 1)).Send(t.Context(), Sender{Server: "a"}.testMessage()); err != nil {
			t.Errorf("%s: %v", target, err)
		} else if got := <-requests; !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s: %s", target, got)
		}
	}
}

func TestErrorsHaveNoSecrets(t *testing.T) {
	s := httptest.NewServer(http.RedirectHandler("/secret", http.StatusFound))
	defer s.Close()
	urls := []string{"secret", "secret://secret", "ntfy://secret", "http://%secret", s.URL + "/secret", "ntfy" + s.URL[4:] + "/secret", "smtp://a:secret@127.0.0.1:1?to=a@example.com"}
	for _, o := range (Sender{}).Test(t.Context(), Options{URLs: urls, Heartbeats: urls}) {
		if o.Error == "" || strings.Contains(o.Target+o.Error, "secret") {
			t.Errorf("%+v", o)
		}
	}
}

func TestOutbox(t *testing.T) {
	o := newOutbox(&Target{}, map[string]entry{})
	for i, step := range []struct {
		lasting, silenced, want string
		err                     error
	}{
		{"AB", "B", "+A", nil}, {"AB", "B", "", nil}, {"AB", "", "+B", nil},
		{"BC", "", "+C-A", io.EOF}, {"AB", "", "-C", io.EOF}, {"ABD", "", "+D-C", nil}, // the uplink is down
		{"", "A", "-A-B-D", nil}, {"", "", "", nil},
	} {
		lasting := map[string]health.Problem{}
		for _, name := range step.lasting {
			p := health.Problem{Name: string(name)}
			lasting[p.ID()] = p
		}
		o.update(lasting, func(p *health.Problem) bool { return p.Name == step.silenced })
		var got []string
		due := o.next()
		for _, n := range due {
			got = append(got, map[bool]string{true: "+", false: "-"}[n.Ended.IsZero()]+n.Name)
		}
		if slices.Sort(got); strings.Join(got, "") != step.want {
			t.Errorf("step %d: got %s, want %s", i, got, step.want)
		}
		o.done(due, step.err)
	}
}
