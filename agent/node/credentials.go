package node

import (
	"path/filepath"

	"skiff/internal/files/atomicfile"
)

// TrustChanged must be called when the cluster no longer trusts a CA or a key that it did before. Pods get new tokens,
// and the clients of the node's API have to authenticate again.
func (n *Node) TrustChanged() {
	n.mu.Lock()
	k := n.kubelet
	n.mu.Unlock()
	if k != nil {
		k.TrustChanged()
	}
}

func overlayKeyFile(dataDir string) string { return filepath.Join(dataDir, "agent", "wireguard.key") }

// DiscardKeys deletes the keys of a server's node: the one that it has had as an agent, and the one for WireGuard. It
// gets a new one of these when it starts, or with ReloadOverlayKey.
func DiscardKeys(dataDir string) error {
	for _, path := range []string{overlayKeyFile(dataDir), filepath.Join(dataDir, "agent", "node.key")} {
		if err := atomicfile.Remove(path); err != nil {
			return err
		}
	}
	return nil
}

// ReloadOverlayKey makes the node read its WireGuard key again.
func (n *Node) ReloadOverlayKey() { n.overlay.ReloadKey() }
