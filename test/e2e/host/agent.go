package host

// StartAgent runs `skiff agent` with additional flags, which joins the host to the server's
// cluster, and returns when it has reported that it is ready.
func (h *Host) StartAgent(server *Host, flags ...string) {
	h.t.Helper()
	h.LaunchAgent(server, flags...)
	h.AwaitReady()
}

// LaunchAgent runs `skiff agent` with additional flags, and does not wait. Flags for the server and
// the token replace those that the server would print.
func (h *Host) LaunchAgent(server *Host, flags ...string) {
	h.t.Helper()
	h.launch("agent", append([]string{"--server", server.URL(), "--token", server.Token()}, flags...))
}

// ResumeAgent runs `skiff agent` on a host that has joined before, without a server and a token, and
// returns when it has reported that it is ready.
func (h *Host) ResumeAgent(flags ...string) {
	h.t.Helper()
	h.RelaunchAgent(flags...)
	h.AwaitReady()
}

// RelaunchAgent runs `skiff agent` with only these flags, and does not wait.
func (h *Host) RelaunchAgent(flags ...string) {
	h.t.Helper()
	h.launch("agent", flags)
}
