package datadir

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// afterTheft says for all entries of a data directory why a thief of a server's disk has no use for them after `skiff
// certificate replace-all`. A name that ends with a slash stands for all that is below it.
var afterTheft = map[string][]string{
	// TestCopiedDisk in test/security compares these before and after.
	"replaced": slices.Concat([]string{TokenFile, EncryptionKeyFile, "agent/wireguard.key", "agent/node.key"},
		in(PKIDir, "server-ca.key", "client-ca.key", "front-proxy-ca.key", "peer-ca.key", "kubelet-serving-ca.key", "service-account.key", "cluster.secret",
			"admin.pem", "apiserver.pem", "apiserver-kubelet-client.pem", "front-proxy-client.pem", "peer.pem", "kubelet-client.pem", "kubelet-serving.pem")),
	"only used once":                            in(PKIDir, "replacing.json", "handover.key"),
	"has copies of what is replaced":            {StoreDir + "/state/", StoreDir + "/raft/", StoreDir + "/seed.state", ReplacingDir, BackupsDir + "/", PassphrasesDir + "/", ReplacedDir + "/"},
	"has no token, and follows the user's file": {LastGoodConfigFile},
	"has names, and hashes of stored objects":   {"imports/*.json"},
	"only an agent has it":                      {"agent/offline.db"},
	"the users' data, which the command names":  {"pods/", "logs/", "containerd/", "kubelet/", "audit/"},
	"not secret": slices.Concat(
		[]string{EndedTokensFile, ClusterFile, SeenFile, RunningFile, "recovered", "upgrade.json", "stuck.txt", "assignments.json", "claims.json", "devices.json", "image-pulls.json",
			"imported-images.json", "cni/", "bin/", "releases/", "quickstart.log", "quickstart.pid"},
		in("agent", "authority.crt", "former-authorities", "client.crt", "serving.crt", "cluster.json", "server", "addresses", "folders.json"),
		in(PKIDir, "server-ca.crt", "client-ca.crt", "front-proxy-ca.crt", "peer-ca.crt", "kubelet-serving-ca.crt", "former-authorities", "lockdown", "ended-passphrases"),
		in(StoreDir, "identity.json", "etcd.json", "branches.json", "lock", "purged")),
}

func TestEntriesAfterTheft(t *testing.T) {
	decided := slices.Concat(slices.Collect(maps.Values(afterTheft))...)
	for _, entry := range slices.Concat(state, early, saved) {
		if !slices.ContainsFunc(decided, func(d string) bool { return d == entry || strings.HasSuffix(d, "/") && strings.HasPrefix(entry, d) }) {
			t.Errorf("%s: if it has a secret, replace that in server/auth.go (leaveKeys), and compare it in TestCopiedDisk; then add it to afterTheft", entry)
		}
	}
}
