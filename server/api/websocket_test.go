package api_test

import (
	"encoding/json"
	"strings"
	"testing"

	"golang.org/x/net/websocket"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

// TestWatchOverWebSocket checks that each event is a message, as web consoles expect.
func TestWatchOverWebSocket(t *testing.T) {
	f := newFixture(t, nil)
	conn, err := websocket.Dial("ws"+strings.TrimPrefix(f.http.URL, "http")+"/api/v1/namespaces/default/configmaps?watch=true", "base64.binary.k8s.io", f.http.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	cms := kubernetes.NewForConfigOrDie(f.local).CoreV1().ConfigMaps("default")
	for _, name := range []string{"a", "b"} {
		if _, err := cms.Create(testContext(t), &corev1.ConfigMap{Name: name}, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"a", "b"} {
		var text string
		if err := websocket.Message.Receive(conn, &text); err != nil {
			t.Fatal(err)
		}
		var event struct {
			Type   string
			Object corev1.ConfigMap
		}
		if err := json.Unmarshal([]byte(text), &event); err != nil || event.Type != "ADDED" || event.Object.Name != name {
			t.Errorf("got %q, %v, want ADDED for %s", text, err, name)
		}
	}
	if _, err := websocket.Dial("ws"+strings.TrimPrefix(f.http.URL, "http")+"/api/v1/configmaps?watch=true&resourceVersion=x", "", f.http.URL); err == nil {
		t.Error("a watch with an invalid resourceVersion was opened")
	}
}
