package containerd

import (
	"io"
	"strings"
	"testing"
)

func TestValidate(t *testing.T) {
	good := Config{
		Layout: LayoutFor("/srv/x"), Runc: "/b/runc", Monitor: "/b/monitor", Shim: "/b/shim", CNIConfDir: "/c",
		Pause: PauseImage{Name: "localhost/pause:1", Archive: func() io.Reader { return nil }},
	}
	if err := good.validate(); err != nil {
		t.Fatal(err)
	}
	for want, spoil := range map[string]func(*Config){
		"runc":           func(c *Config) { c.Runc = "runc" },
		"longer than 42": func(c *Config) { c.SocketDir = "/run/" + strings.Repeat("x", 40) },
		"pause image":    func(c *Config) { c.Pause = PauseImage{} },
	} {
		c := good
		spoil(&c)
		if err := c.validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}
