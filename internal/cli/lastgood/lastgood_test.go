package lastgood

import "testing"

func TestObstacle(t *testing.T) {
	const good = "# mine\nmax-pods: 10\naudit-log-path: /a\n"
	known := []string{"max-pods", "audit-log-path", "anonymous-auth", "data-dir", "tls-san", "overlay", "backup-keep"}
	for now, want := range map[string]string{
		"max-pods: ten\naudit-log-path: /a":        "none",
		"max-pod: 10\naudit-log-path: /a":          "none",
		good + "tls-san: [a,\n  b":                 "none",
		good + "tls-san:\n- a\n - b":               "none",
		good + "\tmax-pods=3":                      "none",
		good + "colour: blue\ntoken: x":            "none",
		"max-pods: ten":                            "audit-log-path",
		good + "anonymus-auth: false":              "anonymous-auth",
		good + "mtu: 1\n  anonymous-auth: false":   "anonymous-auth",
		good + "tls-san: [a\noverlay: wireguard":   "overlay",
		good + "tls-san: a data-dir: /b":           "data-dir",
		good + "backup-keep: 1OO":                  "backup-keep",
		good + "kube-apiserver-arg:\n- oidc-url=x": "kube-apiserver-arg",
		good + "backup: s3://x":                    "backup",
		"{max-pods: 10}":                           "",
	} {
		got, found := Obstacle(Split([]byte(good)), Split([]byte(now)), known)
		if !found {
			got = "none"
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", now, got, want)
		}
	}
}
