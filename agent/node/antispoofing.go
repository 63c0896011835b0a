package node

import (
	"context"
	"time"

	"skiff/internal/chans"
	"skiff/runtime/cni"
)

// guardEvery is the interval between checks of the rules.
const guardEvery = 10 * time.Second

// maintainAntiSpoofing restores missing anti-spoofing rules until ctx is done: a firewall that
// loads its own rules may remove them. The CNI plugin creates them for each pod.
func (n *Node) maintainAntiSpoofing(ctx context.Context) {
	cfg, log := cni.ConfigFor(n.cfg.DataDir, nil, 0), n.cfg.Logger
	if err := cfg.CheckAntiSpoofing(); err != nil {
		log.Warn("pods of this node can spoof the addresses of others", "err", err)
		return
	}
	for failed := false; chans.Sleep(ctx, chans.UntilTick(guardEvery)); {
		there, err := cfg.HasAntiSpoofing()
		if err == nil && !there {
			log.Warn("anti-spoofing rules are missing, restoring them")
			err = cfg.RestoreAntiSpoofing()
		}
		if err != nil && !failed {
			log.Error("cannot install anti-spoofing rules, retrying", "err", err)
		}
		failed = err != nil
	}
}
