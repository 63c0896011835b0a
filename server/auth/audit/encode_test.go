package audit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/apis/audit"
	auditv1 "k8s.io/apiserver/pkg/apis/audit/v1"
	upstreamlog "k8s.io/apiserver/plugin/pkg/audit/log"
)

func event(change ...func(*audit.Event)) *audit.Event {
	at := metav1.NewMicroTime(time.Date(2026, 12, 20, 1, 2, 3, 4000, time.UTC))
	ev := &audit.Event{
		Level: audit.LevelMetadata, AuditID: "id", Stage: audit.StageResponseComplete, RequestURI: "/api/v1/namespaces/a/secrets?x=<&>", Verb: "create",
		User:      authenticationv1.UserInfo{Username: "alice", Groups: []string{"g"}, Extra: map[string]authenticationv1.ExtraValue{"k": {"v"}}},
		SourceIPs: []string{"192.0.2.1"}, UserAgent: "kubectl", ObjectRef: &audit.ObjectReference{Resource: "secrets", Namespace: "a", Name: "s", APIVersion: "v1"},
		ResponseStatus: &metav1.Status{Code: 201}, RequestReceivedTimestamp: at, StageTimestamp: at,
		Annotations: map[string]string{"authorization.k8s.io/decision": "allow"},
	}
	for _, c := range change {
		c(ev)
	}
	return ev
}

// TestLinesAreUpstreams compares the lines with those of upstream's log backend.
func TestLinesAreUpstreams(t *testing.T) {
	for name, ev := range map[string]*audit.Event{
		"metadata": event(),
		"empty":    {},
		"objects": event(func(ev *audit.Event) {
			ev.Level = audit.LevelRequestResponse
			ev.ImpersonatedUser = &authenticationv1.UserInfo{Username: "bob"}
			ev.RequestObject = &runtime.Unknown{Raw: []byte(`{"a":"b"}`), ContentType: "application/json"}
			ev.ResponseObject = &runtime.Unknown{Raw: []byte(`{"kind":"Status"}`), ContentType: "application/json"}
		}),
	} {
		for format, encode := range map[string]func(*audit.Event) ([]byte, error){formatJSON: encode, formatLegacy: legacy} {
			var want bytes.Buffer
			upstreamlog.NewBackend(&want, format, auditv1.SchemeGroupVersion).ProcessEvents(ev)
			got, err := encode(ev)
			if err != nil || string(got)+"\n" != want.String() {
				t.Errorf("%s as %s: %v\n%s\nwant\n%s", name, format, err, got, want.String())
			}
		}
	}
}

// TestLinesAreBounded checks the length of lines with long values from clients: the path, the user
// agent, names, and the impersonated user.
func TestLinesAreBounded(t *testing.T) {
	long := strings.Repeat("\x01", 100<<10)
	many := make([]string, 100)
	for i := range many {
		many[i] = fmt.Sprint(i, long[:5000])
	}
	user := authenticationv1.UserInfo{Username: long, UID: long, Groups: many, Extra: map[string]authenticationv1.ExtraValue{long: many}}
	for name, change := range map[string]func(*audit.Event){
		"path":      func(ev *audit.Event) { ev.RequestURI = long },
		"method":    func(ev *audit.Event) { ev.Verb = long },
		"user":      func(ev *audit.Event) { ev.User = user },
		"as":        func(ev *audit.Event) { ev.ImpersonatedUser = &user },
		"addresses": func(ev *audit.Event) { ev.SourceIPs = strings.Fields(strings.Repeat("192.0.2.1 ", 10_000)) },
		"object": func(ev *audit.Event) {
			ev.ObjectRef = &audit.ObjectReference{Name: long, Namespace: long, Subresource: long}
		},
		"status":      func(ev *audit.Event) { ev.ResponseStatus = &metav1.Status{Message: long} },
		"annotation":  func(ev *audit.Event) { ev.Annotations = map[string]string{"a": long} },
		"annotations": func(ev *audit.Event) { ev.Annotations = map[string]string{long: "a"} },
		"request": func(ev *audit.Event) {
			ev.RequestObject = &runtime.Unknown{Raw: []byte(`"` + strings.Repeat("x", 1<<20) + `"`), ContentType: "application/json"}
		},
	} {
		ev := event(change)
		line, err := encode(ev)
		var got auditv1.Event
		if err != nil || json.Unmarshal(line, &got) != nil || len(line) > MaxEvent || got.Annotations[truncatedAnnotation] != "true" || got.AuditID != "id" {
			t.Errorf("%s: %d bytes, %v: %.300s", name, len(line), err, line)
		}
		if text, err := legacy(ev); err != nil || len(text) > MaxEvent {
			t.Errorf("%s: %d bytes as text, %v", name, len(text), err)
		}
	}
}
