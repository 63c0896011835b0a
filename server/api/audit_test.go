package api_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime"
	auditv1 "k8s.io/apiserver/pkg/apis/audit/v1"
	"k8s.io/apiserver/pkg/authentication/authenticator"

	"skiff/server/api"
	"skiff/server/auth/audit"
)

// audited returns a server with an audit log, and a function that closes the log and returns its
// events. The user alice may write.
func audited(t *testing.T, policy string) (*fixture, func() []auditv1.Event) {
	t.Helper()
	conf := audit.Config{Path: filepath.Join(t.TempDir(), "audit.log")}
	if policy != "" {
		conf.PolicyFile = filepath.Join(t.TempDir(), "policy.yaml")
		if err := os.WriteFile(conf.PolicyFile, []byte("apiVersion: audit.k8s.io/v1\nkind: Policy\n"+policy), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	log, err := audit.Open(conf)
	if err != nil {
		t.Fatal(err)
	}
	f := newFixture(t, func(c *api.Config) {
		c.Audit, c.Authenticator = log, authenticator.RequestFunc(bearer)
		c.Authorizer = rules{
			"alice create configmaps", "alice create configmaps a", "alice patch configmaps a", "alice get configmaps a", "alice list configmaps", "alice delete configmaps a",
			"alice watch configmaps", "alice impersonate users bob", "bob get configmaps a",
		}
	})
	return f, func() (events []auditv1.Event) {
		if err := log.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		b, err := os.ReadFile(conf.Path)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(b)) {
			var ev auditv1.Event
			if err := json.Unmarshal([]byte(line), &ev); err != nil {
				t.Fatalf("%v: %s", err, line)
			}
			events = append(events, ev)
		}
		return events
	}
}

const configMapsPath = "/api/v1/namespaces/default/configmaps"

// summary formats an event in short: the user, the verb, the object and the result.
func summary(ev auditv1.Event) string {
	who := ev.User.Username
	if ev.ImpersonatedUser != nil {
		who += " as " + ev.ImpersonatedUser.Username
	}
	s := fmt.Sprintf("%s %s: %s %s", ev.Stage, ev.Level, who, ev.Verb)
	if r := ev.ObjectRef; r != nil {
		s += fmt.Sprintf(" %s %s/%s", r.Resource, r.Namespace, r.Name)
	} else {
		s += " " + ev.RequestURI
	}
	if st := ev.ResponseStatus; st != nil {
		s += fmt.Sprintf(" %d %s", st.Code, st.Reason)
	}
	return strings.TrimSpace(s + " " + ev.Annotations["authorization.k8s.io/decision"])
}

func TestAuditLog(t *testing.T) {
	f, end := audited(t, "")
	const alice = "Bearer alice"
	for _, r := range []struct {
		method, path, body string
		headers            []string
	}{
		{http.MethodPost, configMapsPath, `{"metadata":{"name":"a"},"data":{"k":"hunter2"}}`, nil},
		{http.MethodPost, configMapsPath, `{"metadata":{"generateName":"some-"}}`, nil},
		{http.MethodPost, configMapsPath + "?dryRun=All", `{"metadata":{"name":"c"}}`, nil},
		{http.MethodPatch, configMapsPath + "/a", `{"data":{"k":"hunter2"}}`, []string{"Content-Type", "application/merge-patch+json"}},
		{http.MethodPatch, configMapsPath + "/a", `{"data":"hunter2"}`, []string{"Content-Type", "application/merge-patch+json"}},
		{http.MethodPost, configMapsPath, `{"hunter2"`, nil},
		{http.MethodGet, configMapsPath + "/a", "", nil},
		{http.MethodGet, configMapsPath, "", nil},
		{http.MethodGet, configMapsPath + "/a", "", []string{"Impersonate-User", "bob"}},
		{http.MethodGet, configMapsPath + "/a", "", []string{"Impersonate-User", "eve"}},
		{http.MethodGet, "/api/v1/namespaces/default/secrets", "", nil},
		{http.MethodGet, "/metrics", "", nil},
		{http.MethodDelete, configMapsPath + "/a", "", nil},
	} {
		do(t, f, r.method, r.path, r.body, append([]string{"Authorization", alice}, r.headers...)...)
	}
	do(t, f, http.MethodGet, configMapsPath, "", "Authorization", "Bearer missing")

	var got strings.Builder
	for _, ev := range end() {
		fmt.Fprintln(&got, generated.ReplaceAllString(summary(ev), "some-NAME"))
		if js, _ := json.Marshal(ev); strings.Contains(string(js), "hunter2") {
			t.Errorf("the log contains an object's content: %s", js)
		}
	}
	const want = `
ResponseComplete Metadata: alice create configmaps default/a 201  allow
ResponseComplete Metadata: alice create configmaps default/some-NAME 201  allow
ResponseComplete Metadata: alice patch configmaps default/a 200  allow
ResponseComplete Metadata: alice patch configmaps default/a 422 Invalid allow
ResponseComplete Metadata: alice create configmaps default/ 400 BadRequest allow
ResponseComplete Metadata: alice as bob get configmaps default/a 200  allow
ResponseComplete Metadata: alice get configmaps default/a 403 Forbidden
ResponseComplete Metadata: alice list secrets default/ 403 Forbidden forbid
ResponseComplete Metadata: alice get /metrics 403 Forbidden forbid
ResponseComplete Metadata: alice delete configmaps default/a 200  allow
ResponseStarted Metadata:  list configmaps default/ 401
`
	if "\n"+got.String() != want {
		t.Errorf("got\n%s\nwant%s", got.String(), want)
	}
}

var generated = regexp.MustCompile(`some-[a-z0-9]+`)

// TestNothingEscapesAsDryRun checks that requests that ignore the parameter dryRun are logged even
// if it is set.
func TestNothingEscapesAsDryRun(t *testing.T) {
	f, end := audited(t, "")
	do(t, f, http.MethodPost, configMapsPath, `{"metadata":{"name":"a"}}`, "Authorization", "Bearer alice")
	for _, query := range []string{"?dryRun=All", "?dryRun=", "?dryRun=All&dryRun=", "?dryRun=None"} {
		do(t, f, http.MethodPost, configMapsPath+query, `{"metadata":{"generateName":"b"}}`, "Authorization", "Bearer alice")
		do(t, f, http.MethodDelete, configMapsPath+"/a"+query, `{"gracePeriodSeconds":0}`, "Authorization", "Bearer alice")
		do(t, f, http.MethodPost, "/version"+query, "", "Authorization", "Bearer alice")
	}
	var got []string
	for _, ev := range end() {
		got = append(got, fmt.Sprintf("%s %s %d", ev.Verb, strings.TrimPrefix(ev.RequestURI, configMapsPath), ev.ResponseStatus.Code))
	}
	for _, want := range []string{
		"delete /a?dryRun=All 200", "delete /a?dryRun= 404", "post /version?dryRun=All 403",
		"create ?dryRun= 422", "create ?dryRun=All&dryRun= 422", "create ?dryRun=None 422",
	} {
		if !slices.Contains(got, want) {
			t.Errorf("no event %q", want)
		}
	}
	if slices.Contains(got, "create ?dryRun=All 201") || t.Failed() {
		t.Errorf("got %q", got)
	}
}

// TestAuditObjects checks that a policy can log objects, in all encodings and for all kinds of
// responses.
func TestAuditObjects(t *testing.T) {
	f, end := audited(t, "rules: [{level: RequestResponse}]")
	const table = "application/json;as=Table;g=meta.k8s.io;v=v1"
	for _, r := range []struct{ method, path, body, accept string }{
		{http.MethodPost, "", `{"metadata":{"name":"a"},"data":{"k":"v"}}`, "application/vnd.kubernetes.protobuf"},
		{http.MethodPatch, "/a", `{"data":{"k":"w"}}`, "application/yaml"},
		{http.MethodGet, "", "", "application/vnd.kubernetes.protobuf"},
		{http.MethodGet, "", "", table},
		{http.MethodGet, "?watch=1&timeoutSeconds=1", "", "application/json"},
		{http.MethodDelete, "/a", `{"gracePeriodSeconds":0}`, "application/json"},
		{http.MethodGet, "/a", "", "application/json"},
	} {
		kind := "application/json"
		if r.method == http.MethodPatch {
			kind = "application/merge-patch+json"
		}
		do(t, f, r.method, configMapsPath+r.path, r.body, "Authorization", "Bearer alice", "Accept", r.accept, "Content-Type", kind)
	}
	var got strings.Builder
	for _, ev := range end() {
		if ev.Stage != auditv1.StageRequestReceived {
			fmt.Fprintf(&got, "%s %s %s -> %s\n", ev.Stage, ev.Verb, outline(t, ev.RequestObject), outline(t, ev.ResponseObject))
		}
	}
	const want = `
ResponseComplete create ConfigMap map[k:v] -> ConfigMap map[k:v]
ResponseComplete patch  map[k:w] -> ConfigMap map[k:w]
ResponseComplete list - -> ConfigMapList <nil>
ResponseComplete list - -> Table <nil>
ResponseStarted watch - -> -
ResponseComplete watch - -> -
ResponseComplete delete DeleteOptions <nil> -> Status <nil>
ResponseComplete get - -> Status <nil>
`
	if "\n"+got.String() != want {
		t.Errorf("got\n%s\nwant%s", got.String(), want)
	}
}

// outline returns an object's kind and data.
func outline(t *testing.T, u *runtime.Unknown) string {
	t.Helper()
	if u == nil {
		return "-"
	}
	var obj struct {
		Kind string
		Data any
	}
	if err := json.Unmarshal(u.Raw, &obj); err != nil {
		t.Errorf("%v: %s", err, u.Raw)
	}
	return fmt.Sprint(obj.Kind, " ", obj.Data)
}

// TestAuditClaims checks that clients cannot forge their address or log overlong strings.
func TestAuditClaims(t *testing.T) {
	f, end := audited(t, "")
	for _, id := range []string{"my-id", "a b", strings.Repeat("x", 65), "\"}{"} {
		do(t, f, http.MethodPost, configMapsPath, `{"metadata":{"name":"a"}}`, "Authorization", "Bearer alice",
			"Audit-Id", id, "X-Forwarded-For", "192.0.2.7", "X-Real-Ip", "192.0.2.8", "User-Agent", strings.Repeat("a", 5000))
	}
	events := end()
	if len(events) != 4 || events[0].AuditID != "my-id" {
		t.Fatalf("%+v", events)
	}
	for i, ev := range events {
		if len(ev.SourceIPs) != 1 || ev.SourceIPs[0] != "127.0.0.1" || len(ev.UserAgent) > 1100 || i > 0 && len(ev.AuditID) != 36 {
			t.Errorf("%+v", ev)
		}
	}
}
