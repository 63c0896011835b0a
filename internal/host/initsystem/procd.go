package initsystem

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// procd is the init system of OpenWrt. Its interface are the service's own script, and ubus.
type procd struct{}

func (procd) Name() string { return "procd" }

func (procd) Definition(s Service) Definition {
	return Definition{
		Files:        []File{s.file("procd/skiff", initScript(s), 0o755)},
		StartCommand: initScript(s) + " start", StopCommand: initScript(s) + " stop", ShowLog: "logread -e skiff",
	}
}

// Reload does nothing, because procd is told about a service by its script.
func (procd) Reload(context.Context, Service) error { return nil }

func (procd) SetEnabled(ctx context.Context, s Service, enabled bool) error {
	if enabled {
		return must(ctx, initScript(s), "enable")
	}
	if !exists(initScript(s)) {
		return nil
	}
	return must(ctx, initScript(s), "disable")
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func (procd) Start(ctx context.Context, s Service) error { return must(ctx, initScript(s), "start") }

func (procd) Stop(ctx context.Context, s Service) error {
	if !exists(initScript(s)) {
		return nil
	}
	return must(ctx, initScript(s), "stop")
}

func (procd) Status(ctx context.Context, s Service) (Status, error) {
	if !exists(initScript(s)) {
		return Status{}, nil
	}
	code, _, err := run(ctx, initScript(s), "enabled")
	if err != nil {
		return Status{}, err
	}
	_, output, err := run(ctx, "ubus", "call", "service", "list", fmt.Sprintf(`{"name":%q}`, s.Name()))
	if err != nil {
		return Status{}, err
	}
	running, err := anyInstance([]byte(output))
	return Status{Enabled: code == 0, Running: running}, err
}

// anyInstance reports whether a list of procd's services has an instance that runs.
func anyInstance(list []byte) (bool, error) {
	var services map[string]struct {
		Instances map[string]struct {
			Running bool `json:"running"`
		} `json:"instances"`
	}
	if len(list) == 0 {
		return false, nil
	}
	if err := json.Unmarshal(list, &services); err != nil {
		return false, fmt.Errorf("ubus call service list: %w", err)
	}
	for _, s := range services {
		for _, i := range s.Instances {
			if i.Running {
				return true, nil
			}
		}
	}
	return false, nil
}
