package audit

import (
	"encoding/json"
	"fmt"
	"maps"

	authenticationv1 "k8s.io/api/authentication/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/apis/audit"
	auditv1 "k8s.io/apiserver/pkg/apis/audit/v1"
)

const (
	// MaxEvent is the maximum length of an event in bytes, the default of upstream's
	// --audit-log-truncate-max-event-size. maxMetadata is the maximum without objects.
	MaxEvent    = 100 << 10
	maxMetadata = 16 << 10
	// maxText and maxItems limit each text and list in a truncated event.
	maxText  = 1 << 10
	maxItems = 8

	truncated = "...TRUNCATED"
	// truncatedAnnotation is upstream's annotation for truncated events.
	truncatedAnnotation = "audit.k8s.io/truncated"
)

// encode returns an event as JSON without a newline. It limits the length, because clients control
// much of the content. For example, a path may be a megabyte long.
func encode(ev *audit.Event) ([]byte, error) {
	line, err := marshal(ev)
	if err != nil || len(line) <= maxMetadata || len(line) <= MaxEvent && (ev.RequestObject != nil || ev.ResponseObject != nil) {
		return line, err
	}
	ev = shorten(ev)
	if line, err = marshal(ev); err != nil || len(line) <= maxMetadata {
		return line, err
	}
	ev.User.Groups, ev.Annotations = nil, map[string]string{truncatedAnnotation: "true"}
	if ev.ImpersonatedUser != nil {
		ev.ImpersonatedUser.Groups = nil
	}
	return marshal(ev)
}

func marshal(ev *audit.Event) ([]byte, error) {
	var out auditv1.Event
	if err := auditv1.Convert_audit_Event_To_v1_Event(ev, &out, nil); err != nil {
		return nil, fmt.Errorf("convert audit event: %w", err)
	}
	out.APIVersion, out.Kind = auditv1.SchemeGroupVersion.String(), "Event"
	line, err := json.Marshal(&out)
	if err != nil {
		return nil, fmt.Errorf("encode audit event: %w", err)
	}
	return line, nil
}

// shorten returns the event without objects and with long texts and lists truncated.
func shorten(ev *audit.Event) *audit.Event {
	out := *ev
	out.RequestObject, out.ResponseObject = nil, nil
	out.RequestURI, out.Verb = cut(ev.RequestURI), cut(ev.Verb)
	out.SourceIPs = ev.SourceIPs[max(0, len(ev.SourceIPs)-maxItems):] // only the last one is trustworthy
	out.User = shortUser(ev.User)
	if ev.ImpersonatedUser != nil {
		u := shortUser(*ev.ImpersonatedUser)
		out.ImpersonatedUser = &u
	}
	if r := ev.ObjectRef; r != nil {
		out.ObjectRef = &audit.ObjectReference{
			Resource: cut(r.Resource), Namespace: cut(r.Namespace), Name: cut(r.Name), UID: types.UID(cut(string(r.UID))),
			APIGroup: cut(r.APIGroup), APIVersion: cut(r.APIVersion), ResourceVersion: cut(r.ResourceVersion), Subresource: cut(r.Subresource),
		}
	}
	if s := ev.ResponseStatus; s != nil {
		short := *s
		short.Message, short.Details = cut(s.Message), nil
		out.ResponseStatus = &short
	}
	out.Annotations = maps.Clone(ev.Annotations)
	if out.Annotations == nil {
		out.Annotations = map[string]string{}
	}
	for k, v := range out.Annotations {
		out.Annotations[k] = cut(v)
	}
	out.Annotations[truncatedAnnotation] = "true"
	return &out
}

func shortUser(u authenticationv1.UserInfo) authenticationv1.UserInfo {
	out := authenticationv1.UserInfo{Username: cut(u.Username), UID: cut(u.UID)}
	for _, g := range u.Groups[:min(maxItems, len(u.Groups))] {
		out.Groups = append(out.Groups, cut(g))
	}
	return out
}

func cut(s string) string {
	if len(s) <= maxText {
		return s
	}
	return s[:maxText] + truncated
}
