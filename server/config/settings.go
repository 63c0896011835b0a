package config

// SettingsPath is the path at which administrators get the server's Settings (GET).
const SettingsPath = "/skiff/v1/settings"

// Settings describe a running server.
type Settings struct {
	// Flags are the values of the server's flags, wherever they were set, except for secrets.
	Flags map[string]string `json:"flags"`
	// Admission lists the active admission plugins in order.
	Admission []string `json:"admission"`
}
