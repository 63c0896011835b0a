package oracle

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/go-logr/logr"
	"k8s.io/klog/v2"
)

// TestMain prevents libraries from logging every invalid object.
func TestMain(m *testing.M) {
	klog.SetLogger(logr.Discard())
	m.Run()
}

// long is the number of rounds from which every intended difference must occur.
const long = 100

// rounds returns the number of changes to each manifest for each verb.
func rounds(t *testing.T) int {
	text := os.Getenv("SKIFF_ORACLE_ROUNDS")
	if text == "" {
		return 10
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("SKIFF_ORACLE_ROUNDS: %v", err)
	}
	return n
}

// newUpstream starts upstream's program for the duration of the test, and returns a transport to
// it.
func newUpstream(t *testing.T) http.RoundTripper {
	program := os.Getenv("SKIFF_UPSTREAM")
	if program == "" {
		t.Skip("SKIFF_UPSTREAM is not set, run make oracle")
	}
	dir, err := os.MkdirTemp("", "oracle") // the paths of sockets must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	cmd := exec.Command(program, dir)
	cmd.Env = append(os.Environ(), "GOGC=400") // saves much of its processor time
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stdin.Close()
		if err := cmd.Wait(); err != nil {
			t.Errorf("upstream: %v\n%s", err, stderr.Bytes())
		}
		if _, panicked, found := bytes.Cut(stderr.Bytes(), []byte("http: panic serving")); found && t.Failed() {
			t.Logf("upstream panicked, first with: %.2000s", panicked)
		}
	})
	if _, err := fmt.Fscanln(stdout, new(string)); err != nil {
		t.Fatalf("upstream did not start: %v", err)
	}
	sock := filepath.Join(dir, "sock")
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", sock)
	}}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}
