package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"skiff/internal/protocol/health"
	"skiff/internal/texts"
)

// Message is what a webhook gets as JSON. Other services get its title and its text.
type Message struct {
	// Cluster is the beginning of the cluster's ID, and Server the name of the sender.
	Cluster string `json:"cluster"`
	Server  string `json:"server"`
	Title   string `json:"title"`
	Text    string `json:"text"`
	// Problems have begun since the last message, and Resolved have ended.
	Problems []Notice `json:"problems"`
	Resolved []Notice `json:"resolved"`
	Test     bool     `json:"test,omitempty"`
}

// Notice is a problem, without its detail.
type Notice struct {
	health.Problem
	Ended time.Time `json:"ended,omitzero"`
}

// Sender is who sends messages.
type Sender struct{ Cluster, Server string }

// testMessage returns the message of `skiff notify test`.
func (s Sender) testMessage() *Message {
	p := health.Warning.Problem("Test", "this is a test of notifications", "nothing")
	p.Since = time.Now()
	m := s.compose([]Notice{{Problem: p}})
	m.Test = true
	return m
}

// maxText is the size in bytes that all services accept. Discord has the lowest limit.
const maxText = 1600

func (s Sender) compose(notices []Notice) *Message {
	m := &Message{Cluster: s.Cluster, Server: s.Server, Problems: []Notice{}, Resolved: []Notice{}}
	slices.SortFunc(notices, func(a, b Notice) int {
		return cmp.Or(a.Ended.Compare(b.Ended), cmp.Compare(a.Severity, b.Severity), cmp.Compare(a.Subject.Namespace, b.Subject.Namespace), cmp.Compare(a.ID(), b.ID()))
	})
	left := 0
	for i, n := range notices {
		if n.Ended.IsZero() {
			m.Problems = append(m.Problems, n)
		} else {
			m.Resolved = append(m.Resolved, n)
		}
		if text := n.text(); i == 0 || left == 0 && len(m.Text)+len(text) < maxText {
			m.Text += strings.ToValidUTF8(text[:min(len(text), maxText)], "") + "\n\n"
		} else {
			left++
		}
	}
	if left > 0 {
		m.Text += fmt.Sprintf("And %d more: see skiff status and skiff history.", left)
	}
	m.Text, m.Title = strings.TrimSpace(m.Text), fmt.Sprintf("Skiff on %s: %.150s", s.Server, notices[0].headline())
	if len(notices) > 1 {
		m.Title += fmt.Sprintf(" (and %d more)", len(notices)-1)
	}
	return m
}

func (m *Message) isUrgent() bool {
	return len(m.Problems) > 0 && m.Problems[0].Severity == health.Critical
}

func (n *Notice) headline() string {
	if n.Ended.IsZero() {
		return n.Cause
	}
	return "resolved: " + n.Cause
}

func (n *Notice) text() string {
	const layout = "Jan 2 15:04 MST"
	if !n.Ended.IsZero() {
		return fmt.Sprintf("Resolved: %s (%s, from %s to %s)", n.Cause, n.Name, n.Since.Local().Format(layout), n.Ended.Local().Format(layout))
	}
	var text strings.Builder
	text.WriteString(fmt.Sprintf("%s: %s (%s, since %s)\n", strings.ToUpper(string(n.Severity)), n.Cause, n.Name, n.Since.Local().Format(layout)))
	if len(n.Applications) > 0 {
		text.WriteString("Affects: " + texts.Some(n.Applications, 5) + "\n")
	}
	text.WriteString("What to do: " + n.Advice)
	for _, s := range n.Symptoms {
		text.WriteString("\nAlso: " + s.Cause)
	}
	return text.String()
}
