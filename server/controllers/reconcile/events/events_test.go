package events_test

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	k8stesting "k8s.io/client-go/testing"
	"k8s.io/utils/clock"

	"skiff/server/controllers/reconcile/controllertest"
	"skiff/server/controllers/reconcile/events"
)

func TestRecorder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := controllertest.NewEnv(t)
		sink := events.NewBroadcaster(e.Client, e.Clock, slog.New(slog.DiscardHandler))
		rec := sink.NewRecorder("test-controller")
		pod := &corev1.Pod{Name: "p", Namespace: "ns", UID: "u"}
		node := &corev1.Node{Name: "n"}
		for range 5 {
			rec.Eventf(pod, corev1.EventTypeWarning, "Failed", "try %s", "again")
			synctest.Wait()
		}
		rec.Event(node, corev1.EventTypeNormal, "Ready", "is ready")
		// The spam filter allows 25 events per object, and then one every five minutes.
		for range 100 {
			rec.Eventf(node, corev1.EventTypeNormal, "Spam", "spam")
		}
		synctest.Wait()
		sink.Close()

		list, err := e.Client.CoreV1().Events("ns").List(t.Context(), metav1.ListOptions{})
		if err != nil || len(list.Items) != 1 {
			t.Fatalf("%d events, %v; want a single event with a count", len(list.Items), err)
		}
		got := list.Items[0]
		if got.Count != 5 || got.Message != "try again" || got.Source.Component != "test-controller" || got.InvolvedObject.Kind != "Pod" || got.InvolvedObject.UID != "u" {
			t.Errorf("got %+v", got)
		}
		list, err = e.Client.CoreV1().Events("default").List(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		var n int32
		for _, ev := range list.Items {
			n += ev.Count
		}
		if n == 0 || n > 26 {
			t.Errorf("%d events about one object were not filtered", n)
		}
		rec.Event(pod, corev1.EventTypeNormal, "Late", "after close") // must not block or panic
	})
}

func TestNodeRecorder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := controllertest.NewEnv(t)
		sink := events.NewBroadcaster(e.Client, e.Clock, slog.New(slog.DiscardHandler))
		defer sink.Close()
		pod := &corev1.Pod{Name: "p", Namespace: "ns"}
		sink.NewNodeRecorder(nil, "kubelet", "one").Event(pod, corev1.EventTypeNormal, "Started", "Container started")
		synctest.Wait()

		list, err := e.Client.CoreV1().Events("ns").List(t.Context(), metav1.ListOptions{})
		if err != nil || len(list.Items) != 1 {
			t.Fatalf("%d events, %v; want one", len(list.Items), err)
		}
		if got := list.Items[0]; got.Source != (corev1.EventSource{Component: "kubelet", Host: "one"}) || got.ReportingInstance != "one" {
			t.Errorf("got source %+v and instance %q, want the kubelet of node one", got.Source, got.ReportingInstance)
		}
	})
}

// TestBurst records events while the API server does not answer.
func TestBurst(t *testing.T) {
	for name, tc := range map[string]struct {
		events      int
		message     string
		least, most int
	}{
		"scheduled pods are all kept": {10000, "Successfully assigned production/web-5d8f7c9b64-x2x7k to node-1234", 10000, 10000},
		"memory is limited":           {100, strings.Repeat("x", 1<<20), 1, 10},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, answer, sent := &fake.Clientset{}, make(chan struct{}), 0
				client.AddReactor("create", "events", func(k8stesting.Action) (bool, runtime.Object, error) {
					<-answer
					sent++
					return true, nil, errors.New("not stored")
				})
				sink := events.NewBroadcaster(client, clock.RealClock{}, slog.New(slog.DiscardHandler))
				defer sink.Close()
				rec := sink.NewRecorder("default-scheduler")
				for i := range tc.events {
					pod := &corev1.Pod{Name: fmt.Sprint("web-5d8f7c9b64-", i), Namespace: "production", UID: "0c5ab1f6-7d52-4b0e-9a43-5f1e8d2c6b79"}
					rec.Event(pod, corev1.EventTypeNormal, "Scheduled", tc.message)
				}
				close(answer)
				synctest.Wait()
				if sent < tc.least || sent > tc.most {
					t.Errorf("%d events were sent, want %d to %d", sent, tc.least, tc.most)
				}
			})
		})
	}
}
