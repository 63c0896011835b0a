package state

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"

	"skiff/agent/node"
	"skiff/internal/files/datadir"
	"skiff/internal/pki"
	"skiff/server/backup"
	"skiff/server/cluster/membership"
)

// openDataDir locks the data directory and fills in the node's name. It fails if another process
// uses the directory, a newer version wrote it, or it belongs to another node or cluster.
func (c startup) openDataDir() (*datadir.Dir, error) {
	dir, err := datadir.Open(c.DataDir, datadir.Server)
	if err != nil {
		return nil, fmt.Errorf("data-dir: %w", err)
	}
	m := dir.Marker()
	name, err := node.NameIn(c.DataDir, m.Node, c.NodeName)
	kept, keptErr := membership.Load(c.DataDir)
	if keptErr == nil {
		keptErr = c.MergeClusterSettings(kept, false)
	}
	if err = errors.Join(err, keptErr, c.checkCluster(m), c.checkDatastore(m), c.CheckRanges(m)); err == nil {
		c.NodeName = name
		err = node.FollowMove(dir)
	}
	if err == nil {
		err = c.makeExternal(dir)
	}
	if err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}

// repair says what to do about a server's lost state. A restore comes last, because it takes the whole cluster back.
const repair = "put the right one back; if it is lost, run `skiff rejoin server` if the cluster has other servers, or else `skiff backup restore`"

// checkCluster rejects a data directory whose parts are lost or come from different clusters, for
// example because several backups were mixed. Otherwise the server would generate the missing parts
// and lock out all existing clients and nodes.
func (c startup) checkCluster(m datadir.Marker) error {
	if m.Authority == "" {
		return nil // first start
	}
	authority, err := pki.ReadHash(datadir.PKI(c.DataDir))
	others, _ := os.ReadDir(datadir.PKI(c.DataDir))
	switch missing := pki.Missing(datadir.PKI(c.DataDir)); {
	case err != nil:
		return fmt.Errorf("data-dir: %w", err)
	case missing != "" && len(others) > 0:
		return fmt.Errorf("data-dir: %s is missing: %s", missing, repair)
	case authority == "":
		return fmt.Errorf("data-dir: %s lacks the cluster's CAs and keys, which belong in %s: %s", c.DataDir, datadir.PKI(c.DataDir), repair)
	case !pki.IsCluster(datadir.PKI(c.DataDir), m.Authority):
		return fmt.Errorf("data-dir: %s belongs to a different cluster than the rest of %s, restore the one with CA %s", datadir.PKI(c.DataDir), c.DataDir, m.Authority)
	}
	if _, err := os.Stat(datadir.Store(c.DataDir)); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("data-dir: %s lacks the cluster's state, which belongs in %s: %s", c.DataDir, datadir.Store(c.DataDir), repair)
	}
	return nil
}

// mark records in the data directory which node and cluster it belongs to.
func (c startup) mark(dir *datadir.Dir, s *State) error {
	if had := dir.Marker().Store; had != "" && had != s.Store.Cluster() {
		return fmt.Errorf("data-dir: %s belongs to a different cluster than the rest of %s: %s", datadir.Store(c.DataDir), c.DataDir, repair)
	}
	return dir.Update(func(m *datadir.Marker) {
		m.Role = datadir.Server
		m.Node, m.Authority, m.Store = c.NodeName, s.PKI.Server.Hash(), s.Store.Cluster()
		m.Witness, m.Listen = c.Witness, netip.AddrPortFrom(c.BindAddress, uint16(c.HTTPSPort))
		if s.AddsFamily = len(m.ServiceCIDRs) == 1 && len(c.ServiceCIDRs) == 2; s.AddsFamily {
			m.ClusterCIDRs = c.ClusterCIDRs[:1] // see ranges.Follower.ConfirmFamily
		} else {
			m.ClusterCIDRs, m.ServiceCIDRs = c.ClusterCIDRs, c.ServiceCIDRs
		}
		m.ClusterDNS, m.RuntimeEndpoint = c.ClusterDNS, c.Node.ContainerRuntimeEndpoint
		m.BackupPassphraseFile, m.Kubeconfig = c.Backup.PassphraseFile, c.WriteKubeconfig
		m.BackupTo, m.AuditLog = "", ""
		if c.Backup.To != backup.DefaultDir(c.DataDir) {
			m.BackupTo = c.Backup.To
		}
		if filepath.IsAbs(c.Audit.Path) {
			m.AuditLog = c.Audit.Path
		}
	})
}

// makeExternal creates the directories outside of the data directory, and records which ones were
// missing, so that uninstall removes only these.
func (c startup) makeExternal(dir *datadir.Dir) error {
	if !c.DisableAgent {
		if err := node.MakeExternalDirs(dir, c.Node); err != nil {
			return err
		}
	}
	if c.WriteKubeconfig == "" {
		return nil
	}
	if dir.Marker().Kubeconfig != c.WriteKubeconfig { // this server has not written it yet
		users, err := pki.HasOthers(c.WriteKubeconfig)
		if err != nil {
			return fmt.Errorf("write-kubeconfig: %w", err)
		}
		if users {
			return fmt.Errorf("write-kubeconfig: %s has other clusters, which would be lost: choose another file, or move this one away", c.WriteKubeconfig)
		}
	}
	if err := dir.MakeExternal(filepath.Dir(c.WriteKubeconfig)); err != nil {
		return fmt.Errorf("write-kubeconfig: cannot create its directory, choose another path: %w", err)
	}
	return dir.AddExternal(c.WriteKubeconfig)
}
