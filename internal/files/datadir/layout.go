package datadir

import "path/filepath"

// A server's files in its data directory, except for those of its node.
const (
	// PKIDir contains the CAs and certificates, StoreDir the cluster's state.
	PKIDir   = "pki"
	StoreDir = "store"
	// TokenFile stores this server's join token for agents, EndedTokensFile the fingerprints of
	// invalidated tokens.
	TokenFile       = "token"
	EndedTokensFile = "token.ended"
	// EncryptionKeyFile stores the key-encryption key of the Secrets in the store.
	EncryptionKeyFile = "encryption-key.json"
	// ClusterFile stores the settings that all servers share, on servers that have joined others.
	ClusterFile = "cluster.json"
	// ManifestsDir and StaticPodsDir contain the users' manifests, RegistriesDir and RegistriesFile
	// their settings for registries.
	ManifestsDir   = "manifests"
	StaticPodsDir  = "static-pods"
	RegistriesDir  = "registries"
	RegistriesFile = "registries.yaml"
	// StaticDir contains the users' archives of Helm charts.
	StaticDir = "static"
	// BackupsDir is the default place of regular backups. PassphrasesDir contains the passphrases for the backups of
	// clusters that were uninstalled.
	BackupsDir     = "backups"
	PassphrasesDir = "backup-passphrases"
	// VolumesDir is the default place of a node's local volumes. VolumesFile says which disks have some, and stays as long
	// as they do.
	VolumesDir  = "volumes"
	VolumesFile = "volumes.json"
	// ImportsDir has a record of each move of applications into this cluster that can be undone.
	ImportsDir = "imports"
	// SeenFile stores what the server last saw in ManifestsDir and StaticDir.
	SeenFile = "seen.json"
)

const (
	// AgentDir contains the files with which a node reaches its cluster and its pods' addresses.
	AgentDir = "agent"
	// ReplacedDir contains a directory for each state that a Replacement has replaced. Skiff does not
	// delete them. ReplacingDir only exists during a Replacement.
	ReplacedDir  = "replaced"
	ReplacingDir = ".skiff-replacing"
	// ReplacedName is the layout of the time that names a directory in ReplacedDir.
	ReplacedName = "20060102T150405Z"
)

// ClusterState is what a server or an agent knows of its cluster, and a Replacement replaces. The
// node's key is not part of it: that identifies the box, whatever its role.
var ClusterState = []string{
	StoreDir, PKIDir, EncryptionKeyFile, ClusterFile, TokenFile, EndedTokensFile,
	"agent/authority.crt", "agent/former-authorities", "agent/client.crt", "agent/serving.crt", "agent/cluster.json", "agent/server", "agent/offline.db",
}

// PKI returns the directory of the CAs and certificates in the data directory dir.
func PKI(dir string) string { return filepath.Join(dir, PKIDir) }

// Store returns the directory of the cluster's state in the data directory dir.
func Store(dir string) string { return filepath.Join(dir, StoreDir) }

// LastGoodConfigFile has the settings of the configuration file with which the last start has succeeded.
const LastGoodConfigFile = "last-good-config.yaml"

// RunningFile exists from the start of a server or agent until it has stopped in order.
const RunningFile = "skiff.running"
