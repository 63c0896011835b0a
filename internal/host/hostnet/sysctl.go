package hostnet

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// SetSysctl sets a kernel parameter, such as "net/ipv4/ip_forward". If the parameter already has
// the value, it is not written, because /proc/sys may be read-only.
func SetSysctl(name, value string) error {
	path := filepath.Join("/proc/sys", name)
	if old, err := os.ReadFile(path); err == nil && strings.TrimSpace(string(old)) == value {
		return nil
	}
	if err := os.WriteFile(path, []byte(value), 0o644); err != nil {
		return fmt.Errorf("set %s to %s: %w", name, value, err)
	}
	return nil
}
