package tasks

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"slices"

	"github.com/opencontainers/runtime-spec/specs-go"
)

// maxFilters limits the compiled filters that are kept, about 15 KiB each. The default profile depends on
// a container's capabilities, which pods can choose.
const maxFilters = 16

// precompile replaces a seccomp profile, which may be nil, with one that contains its compiled filter
// (docs/internals/adr/0038-seccomp-filters-are-compiled-once.md). If that fails, it returns the profile itself: runc
// then compiles it, or says what is wrong with it.
func (r *Runtime) precompile(ctx context.Context, profile *specs.LinuxSeccomp) *specs.LinuxSeccomp {
	if profile == nil || r.cfg.SystemRunc || needsListener(profile) {
		return profile
	}
	filter, err := r.compile(ctx, profile)
	if err != nil {
		r.cfg.Logger.Debug("cannot compile a seccomp profile in advance", "err", err)
		return profile
	}
	// A runc that knows nothing of compiled filters allows nothing.
	return &specs.LinuxSeccomp{DefaultAction: specs.ActKillProcess, ListenerMetadata: filter}
}

// needsListener reports whether runc has to pass the filter's descriptor to another program.
func needsListener(profile *specs.LinuxSeccomp) bool {
	notifies := func(s specs.LinuxSyscall) bool { return s.Action == specs.ActNotify }
	return profile.ListenerPath != "" || profile.ListenerMetadata != "" || slices.ContainsFunc(profile.Syscalls, notifies)
}

func (r *Runtime) compile(ctx context.Context, profile *specs.LinuxSeccomp) (string, error) {
	text, err := json.Marshal(profile)
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(text)
	if filter, ok := r.filters.Get(sum); ok {
		return filter.(string), nil
	}
	filter, err, _ := r.compiling.Do(string(sum[:]), func() (any, error) {
		cmd := runcCommand(ctx, r.cfg.Runc, "compile-seccomp")
		cmd.Stdin = bytes.NewReader(text)
		out, err := cmd.Output()
		if err == nil {
			r.filters.Add(sum, string(out))
		}
		return string(out), err
	})
	return filter.(string), err
}
