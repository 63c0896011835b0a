package notify

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"
)

type service struct {
	// form describes a URL that is complete.
	form     string
	complete func(*url.URL) bool
	send     func(context.Context, url.URL, *Message) error
}

const mailForm = "smtp://USER:PASSWORD@HOST:PORT?from=ADDRESS&to=ADDRESS"

var services = map[string]service{
	"webhook":      {send: func(ctx context.Context, u url.URL, m *Message) error { return post(ctx, u, m) }},
	"ntfy":         {"ntfy://HOST/TOPIC", hasPath, sendNtfy},
	"gotify":       {"gotify://HOST/TOKEN", hasPath, sendGotify},
	"slack":        {"slack://HOST/PATH, like the incoming webhook", hasPath, sendSlack},
	"telegram":     {"telegram://TOKEN@api.telegram.org?chat=ID", func(u *url.URL) bool { return u.User != nil && chatOf(u) != "" }, sendTelegram},
	"alertmanager": {send: sendAlertmanager},
	"smtp":         {mailForm, hasAddresses, func(ctx context.Context, u url.URL, m *Message) error { return sendMail(ctx, u, m, u.Port() == "465") }},
	"smtps":        {mailForm, hasAddresses, func(ctx context.Context, u url.URL, m *Message) error { return sendMail(ctx, u, m, true) }},
}

type fields = map[string]any

func post(ctx context.Context, u url.URL, body any) error { return call(ctx, http.MethodPost, u, body) }

func hasPath(u *url.URL) bool { return strings.Trim(u.Path, "/") != "" }

// cutLast removes the last part of a URL's path, and returns it.
func cutLast(u *url.URL) (last string) {
	u.Path, last = path.Split(strings.TrimRight(u.Path, "/"))
	return last
}

// sendNtfy follows https://docs.ntfy.sh/publish/#publish-as-json.
func sendNtfy(ctx context.Context, u url.URL, m *Message) error {
	topic, priority := cutLast(&u), 3
	if m.isUrgent() {
		priority = 4
	}
	return post(ctx, u, fields{"topic": topic, "title": m.Title, "message": m.Text, "priority": priority})
}

// sendGotify follows https://gotify.net/api-docs#/message/createMessage.
func sendGotify(ctx context.Context, u url.URL, m *Message) error {
	priority := 4
	if u.RawQuery = "token=" + url.QueryEscape(cutLast(&u)); m.isUrgent() {
		priority = 8
	}
	return post(ctx, *u.JoinPath("message"), fields{"title": m.Title, "message": m.Text, "priority": priority})
}

// sendSlack also works with Mattermost, Rocket.Chat and Discord. A node's text must not mention a whole channel.
func sendSlack(ctx context.Context, u url.URL, m *Message) error {
	return post(ctx, u, fields{"text": strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "@", "@\u200b").Replace("*" + m.Title + "*\n" + m.Text)})
}

// chatOf also accepts Shoutrrr's spelling.
func chatOf(u *url.URL) string { return cmp.Or(u.Query().Get("chat"), u.Query().Get("chats")) }

// sendTelegram follows https://core.telegram.org/bots/api#sendmessage.
func sendTelegram(ctx context.Context, u url.URL, m *Message) error {
	if u.Host == "telegram" {
		u.Host = "api.telegram.org"
	}
	return post(ctx, url.URL{Scheme: u.Scheme, Host: u.Host, Path: "/bot" + u.User.String() + "/sendMessage"}, fields{"chat_id": chatOf(&u), "text": m.Title + "\n\n" + m.Text})
}

// sendAlertmanager follows https://prometheus.io/docs/alerting/latest/clients/. Alerts do not end just because the cluster is silent for a while.
func sendAlertmanager(ctx context.Context, u url.URL, m *Message) error {
	var alerts []fields
	for _, n := range slices.Concat(m.Problems, m.Resolved) {
		ends := cmp.Or(n.Ended, time.Now().Add(24*time.Hour))
		if m.Test {
			ends = time.Now().Add(5 * time.Minute)
		}
		labels := map[string]string{
			"alertname": n.Name, "severity": string(n.Severity), "cluster": m.Cluster,
			"kind": n.Subject.Kind, "namespace": n.Subject.Namespace, "name": n.Subject.Name, "instance": n.Instance,
		}
		maps.DeleteFunc(labels, func(_, value string) bool { return value == "" })
		alerts = append(alerts, fields{
			"labels": labels, "annotations": fields{"summary": n.Cause, "description": n.Advice},
			"startsAt": slices.MinFunc([]time.Time{n.Since, ends}, time.Time.Compare), "endsAt": ends,
		})
	}
	u.Path = strings.TrimSuffix(u.Path, "/api/v2/alerts")
	return post(ctx, *u.JoinPath("/api/v2/alerts"), alerts)
}
