package node

import (
	"errors"
	"os"
	"path/filepath"

	"skiff/internal/files/atomicfile"
	"skiff/runtime/containerd"
	"skiff/runtime/instance"
)

var errRuntimeChanged = errors.New("container-runtime-endpoint: containers of the previous runtime still run, and would run twice on the same volumes; " +
	"run `skiff killall` or reboot, or change the setting back")

// checkSameRuntime refuses a change between the embedded runtime and another one while containers run, since neither sees those
// of the other. Two sockets may lead to the same runtime, so a change between them passes.
func checkSameRuntime(cfg Config) error {
	kind := "embedded"
	if cfg.RuntimeEndpoint != "" {
		kind = "external"
	}
	record := filepath.Join(instance.Of(cfg.DataDir).RunDir(), "runtime-kind")
	before, err := os.ReadFile(record)
	if string(before) == kind {
		return nil
	}
	if err == nil && containerd.HasContainers(cfg.DataDir) {
		return errRuntimeChanged
	}
	if err := os.MkdirAll(filepath.Dir(record), 0o711); err != nil {
		return err
	}
	return atomicfile.Write(record, []byte(kind), 0o600)
}
