package upgrade

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/printable"
)

const (
	// maxListed limits the nodes in the status, which is written several times for each node.
	maxListed = 20
	// maxMessage limits messages and maxVersion versions, in bytes, because agents supply them.
	maxMessage, maxVersion = 1024, 64
)

// byUrgency is the order of the nodes in the status.
var byUrgency = []Phase{Failed, Upgrading, Blocked, Pending}

// report writes the status with a phase and a message, unless it has not changed.
func (s *step) report(ctx context.Context, phase Phase, format string, args ...any) error {
	s.status.Phase, s.status.Message = phase, tidy(fmt.Sprintf(format, args...), maxMessage)
	if s.members != nil {
		s.status.Upgraded, s.status.Total = int64(len(inPhase(s.members, Complete))), int64(len(s.members))
		s.status.Nodes = s.listNodes()
	}
	s.status.Conditions = slices.Clone(s.status.Conditions)
	s.setCondition("Ready", phase == Complete)
	s.setCondition("Stalled", phase == Failed)
	was := s.object.Status
	if equality.Semantic.DeepEqual(s.status, was) {
		return nil
	}
	next := *s.object
	next.Status = s.status
	stored, err := s.client.putStatus(ctx, &next)
	if err != nil {
		return err
	}
	if s.status.Message != was.Message {
		slog.Info("upgrade: "+s.status.Message, "version", s.spec.Version, "phase", phase)
	}
	s.object, s.changed = stored, s.now
	return nil
}

func (s *step) listNodes() (list []NodeStatus) {
	for _, phase := range byUrgency {
		for _, m := range inPhase(s.members, phase) {
			if len(list) == maxListed {
				return list
			}
			list = append(list, NodeStatus{Name: m.Name, Version: tidy(m.state.Version, maxVersion), Phase: phase, Message: tidy(m.why, maxMessage)})
		}
	}
	return list
}

func (s *step) setCondition(kind string, holds bool) {
	c := metav1.Condition{
		Type: kind, Status: metav1.ConditionFalse, Reason: string(s.status.Phase), Message: s.status.Message,
		ObservedGeneration: s.status.ObservedGeneration, LastTransitionTime: metav1.NewTime(s.now).Rfc3339Copy(),
	}
	if holds {
		c.Status = metav1.ConditionTrue
	}
	meta.SetStatusCondition(&s.status.Conditions, c)
}

// tidy makes a text one printable line of at most limit bytes.
func tidy(text string, limit int) string {
	text = printable.Text(strings.Join(strings.Fields(text), " "))
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}
