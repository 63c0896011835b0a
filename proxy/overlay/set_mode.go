package overlay

import (
	"fmt"
	"slices"

	"skiff/internal/chans"
)

// Mode returns the mode that was set last.
func (o *Overlay) Mode() Mode {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.wanted
}

// SetMode changes the mode asynchronously. Pods and their connections are kept. If the kernel does
// not support the mode, this is reported like any other problem, and the previous mode stays in
// use.
func (o *Overlay) SetMode(m Mode) error {
	if !slices.Contains(Modes, m) {
		return fmt.Errorf("unknown mode %q, expected one of %s", m, ModeNames())
	}
	o.mu.Lock()
	same := o.wanted == m
	o.wanted = m
	o.mu.Unlock()
	if !same {
		o.trigger()
	}
	return nil
}

// applyMode switches to the mode that was set last.
func (o *Overlay) applyMode() error {
	wanted := o.Mode()
	if wanted == o.mode {
		return nil
	}
	o.publicKey = ""
	if wanted == WireGuard {
		if err := o.openWireguard(); err != nil {
			return fmt.Errorf("cannot switch the overlay to wireguard, keeping %s: %w", o.mode, err)
		}
	}
	o.cfg.Logger.Info("overlay mode changed", "from", o.mode, "to", wanted)
	o.mode, o.have = wanted, nil
	return nil
}

// trigger wakes the loop.
func (o *Overlay) trigger() {
	chans.Notify(o.wake)
}
