// Package instance derives the names of all resources that belong to a data directory but are
// outside of it: run directory, links, nftables tables and cgroups. Instances with different data
// directories have different names, so they do not interfere. The names for the default data
// directory have no suffix.
//
//	id := instance.Of("/var/lib/skiff")
//	id.RunDir() // /run/skiff/1a2b3c4d
//	id.Bridge() // skiff0
package instance

import (
	"crypto/sha256"
	"encoding/hex"
	"path/filepath"
	"strings"
)

// DefaultDataDir is the default data directory.
const DefaultDataDir = "/var/lib/skiff"

// Instance identifies a data directory on this box.
type Instance struct {
	id        string
	isDefault bool
}

// Of returns the instance of a data directory, which does not have to exist.
func Of(dataDir string) Instance {
	if abs, err := filepath.Abs(dataDir); err == nil {
		dataDir = abs
	}
	if real, err := filepath.EvalSymlinks(dataDir); err == nil {
		return At(dataDir, real)
	}
	return At(dataDir, dataDir)
}

// At returns the instance that a data directory had when its absolute path led to the one without links, real.
func At(dataDir, real string) Instance {
	sum := sha256.Sum256([]byte(real))
	return Instance{id: hex.EncodeToString(sum[:4]), isDefault: dataDir == DefaultDataDir}
}

// OfBridge returns the instance that a bridge belongs to, and false if link is not such a bridge.
func OfBridge(link string) (Instance, bool) {
	if in := Of(DefaultDataDir); link == in.Bridge() {
		return in, true
	}
	id, ok := strings.CutPrefix(link, "skiff-")
	if _, err := hex.DecodeString(id); !ok || err != nil || len(id) != 8 {
		return Instance{}, false
	}
	return Instance{id: id}, true
}

// RunDir returns the directory for data that need not survive a reboot. Its path is short, because
// the paths of sockets in it are limited to 108 bytes.
func (i Instance) RunDir() string { return "/run/skiff/" + i.id }

// Bridge returns the name of the bridge that the node's pods are attached to. Link names have at
// most 15 bytes.
func (i Instance) Bridge() string {
	if i.isDefault {
		return "skiff0"
	}
	return "skiff-" + i.id
}

// Overlay returns the name of the link that carries the pods' traffic to other nodes.
func (i Instance) Overlay() string {
	if i.isDefault {
		return "skiff-overlay"
	}
	return "skiffo-" + i.id
}

// Network returns the name of the CNI network.
func (i Instance) Network() string {
	if i.isDefault {
		return "skiff"
	}
	return "skiff-" + i.id
}

// Table returns the name of the nftables table for the given purpose.
func (i Instance) Table(purpose string) string {
	if i.isDefault {
		return "skiff-" + purpose
	}
	return "skiff-" + purpose + "-" + i.id
}

// CgroupParent returns the parent cgroup of this node's pods.
func (i Instance) CgroupParent() string {
	if i.isDefault {
		return "/kubepods"
	}
	return "/kubepods-" + i.id
}

// OwnCgroup returns the cgroup of the server or agent if the init system gives it none.
func (i Instance) OwnCgroup() string { return "/" + i.Table("node") }

// IngressCgroup returns the cgroup of the ingress proxy.
func (i Instance) IngressCgroup() string { return "/" + i.Table("ingress") }
