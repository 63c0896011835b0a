package server

import (
	"net/http"

	"skiff/server/admission"
	"skiff/server/cluster/peertls"
)

// SettingsPath is the path at which administrators get the server's Settings (GET).
const SettingsPath = "/skiff/v1/settings"

// Settings describe a running server.
type Settings struct {
	// Flags are the values of the server's flags, wherever they were set, except for secrets.
	Flags map[string]string `json:"flags"`
	// Admission lists the active admission plugins in order.
	Admission []string `json:"admission"`
}

// settings handles requests to SettingsPath.
func (cp *controlPlane) settings(*http.Request) (any, error) {
	return Settings{Flags: cp.cfg.Flags, Admission: cp.plugins}, nil
}

func pluginNames(chain admission.Chain) (names []string) {
	for _, p := range chain {
		names = append(names, p.Name())
	}
	return names
}

// PeerProtocol is the ALPN protocol name for connections between servers.
const PeerProtocol = peertls.Protocol
