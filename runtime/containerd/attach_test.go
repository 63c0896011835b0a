package containerd_test

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/transport/spdy"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

func init() { steps["attach"] = stepAttach }

// TestAttachedClients checks that a silent container has a limited number of clients, and loses those that have gone.
func TestAttachedClients(t *testing.T) { newBox(t).step(t, "attach") }

func stepAttach(t *testing.T, b *box) {
	d := b.daemonWithImage(t)
	p := b.runPod(t, d, b.podConfig("attach"))
	id := p.start(t, d, "silent", nil, "sleep", "1000")
	// attach returns how to end the stream in an orderly way, as kubectl does.
	attach := func() (func(), error) {
		ctx, cancel := context.WithCancel(testContext(t))
		t.Cleanup(cancel)
		resp, err := d.Runtime().Attach(ctx, &runtimeapi.AttachRequest{ContainerId: id, Stdout: true})
		if err != nil {
			t.Fatal(err)
		}
		address, _ := url.Parse(resp.Url)                              // Attach has made it
		transport, upgrader, _ := spdy.RoundTripperFor(&rest.Config{}) // only fails for TLS
		conn, _, err := spdy.NewDialer(upgrader, &http.Client{Transport: transport}, "POST", address).Dial("v4.channel.k8s.io")
		if err != nil {
			if resp, err := http.Get(resp.Url); err == nil { // uses up the token, as the kubelet does
				resp.Body.Close()
			}
			cancel()
			return nil, err
		}
		for _, name := range []string{corev1.StreamTypeError, corev1.StreamTypeStdout} {
			s, err := conn.CreateStream(http.Header{corev1.StreamType: {name}})
			if err != nil {
				t.Fatal(err)
			}
			go io.Copy(io.Discard, s)
		}
		return func() { conn.Close(); cancel() }, nil
	}
	var clients []func()
	for len(clients) < 20 {
		leave, err := attach()
		if err != nil {
			break
		}
		clients = append(clients, leave)
	}
	if len(clients) != 8 {
		t.Fatalf("%d clients are attached", len(clients))
	}
	for _, leave := range clients {
		leave()
	}
	for range clients {
		eventually(t, "room for another client", func() bool { _, err := attach(); return err == nil })
	}
	removePod(t, d, p.ID)
}
