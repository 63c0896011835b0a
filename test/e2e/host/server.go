package host

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
)

// Start runs `skiff server` with additional flags, and returns when it has reported to systemd's
// interface that it is ready.
func (h *Host) Start(flags ...string) {
	h.t.Helper()
	h.Launch(flags...)
	h.AwaitReady()
}

// Launch runs `skiff server` with additional flags, and does not wait.
func (h *Host) Launch(flags ...string) {
	h.t.Helper()
	h.launch("server", flags)
}

// URL returns the URL of the host's server.
func (h *Host) URL() string { return "https://" + netip.AddrPortFrom(h.Addr, 6443).String() }

// Token returns the token with which nodes join the host's server.
func (h *Host) Token() string {
	h.t.Helper()
	text, err := os.ReadFile(filepath.Join(h.DataDir, "token"))
	if err != nil {
		h.t.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

// Rejoin runs `skiff rejoin` with arguments on a host on which nothing runs, and returns when the server or
// agent that it continues as has reported that it is ready.
func (h *Host) Rejoin(args ...string) {
	h.t.Helper()
	h.launch("rejoin", args)
	h.AwaitReady()
}
