package initsystem

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"

	"skiff/internal/host/process"
)

// AnswerTimeout is how long ShuttingDown may take. systemd is very busy when a shutdown begins, with a unit for each mount.
const AnswerTimeout = time.Minute

// ShuttingDown reports whether the init system is shutting the box down or rebooting it, rather than stopping one service.
// procd does not tell, so the script for it runs `skiff stop --all`.
func ShuttingDown(ctx context.Context) bool { return shuttingDown(ctx, "/") }

func shuttingDown(ctx context.Context, root string) bool {
	switch detect(root).(type) {
	case systemd:
		return systemdIsStopping(ctx)
	case openRC:
		level, _ := os.ReadFile(filepath.Join(root, "run/openrc/softlevel"))
		return slices.Contains([]string{"shutdown", "reboot", "off"}, strings.TrimSpace(string(level)))
	}
	return processName(root, "1") == "runit" && inStageThree(root)
}

func systemdIsStopping(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, AnswerTimeout)
	defer cancel()
	m, err := dbus.NewSystemdConnectionContext(ctx)
	if err != nil {
		return false
	}
	defer m.Close()
	state, err := m.SystemStateContext(ctx)
	return err == nil && state.Value.Value() == "stopping"
}

// inStageThree reports whether runit runs its script for the shutdown, /etc/runit/3; see runit(8).
func inStageThree(root string) bool {
	all, _ := filepath.Glob(filepath.Join(root, "proc/[0-9]*")) // cannot fail
	return slices.ContainsFunc(all, func(dir string) bool { return processName(root, filepath.Base(dir)) == "3" && process.OfSystem(dir) })
}
