package datadir

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// The tables in this file are everything that Skiff makes in a data directory, as patterns of path.Match. A match
// includes all that is below it. Whatever they do not match is the user's, also in a folder with one of Skiff's names.

// state is what a server or an agent makes, and `skiff uninstall` deletes. None of it exists when a directory gets its
// marker (see checkUnused), which is the proof that Skiff has made it.
var state = slices.Concat(
	[]string{
		EndedTokensFile, EncryptionKeyFile, ClusterFile, SeenFile, "recovered", ReplacingDir, LastGoodConfigFile, RunningFile, "upgrade.json", "stuck.txt",
		"assignments.json", "claims.json", "devices.json", "image-pulls.json", "imported-images.json", ImportsDir + "/*.json",
		"cni/net.d/10-skiff.conflist", "cni/installed.json", "cni/published.json",
		"logs/pods/*_*_" + uuid, "logs/pods/*_*_" + hex(32), logLinks,
		"pods/" + uuid, "pods/" + hex(32),
	},
	in("agent", "node.key", "authority.crt", "former-authorities", "client.crt", "serving.crt", "cluster.json", "server", "offline.db", "wireguard.key", "addresses", "folders.json"),
	in("audit", "audit.log", "audit-????-??-??T*.log", "audit-????-??-??T*.log.gz"),
	in("audit", "audit-overflow.log", "audit-overflow-????-??-??T*.log", "audit-overflow-????-??-??T*.log.gz"),
	in("containerd", "io.containerd.*", "skiff.lock", "room", "room-[0-9]*", "snapshotter", "tmpmounts", "overlay-check*", "skiff-images.json", "skiff-salvage"),
	in("kubelet", "pods", "plugins", "plugins_registry", "device-plugins", "pod-resources", "seccomp"),
	in(PKIDir, "server-ca.crt", "server-ca.key", "client-ca.crt", "client-ca.key", "front-proxy-ca.crt", "front-proxy-ca.key", "peer-ca.crt", "peer-ca.key",
		"kubelet-serving-ca.crt", "kubelet-serving-ca.key", "service-account.key", "cluster.secret", "former-authorities", "replacing.json",
		"lockdown", "ended-passphrases", "handover.key",
		"admin.pem", "apiserver.pem", "apiserver-kubelet-client.pem", "front-proxy-client.pem", "peer.pem", "kubelet-client.pem", "kubelet-serving.pem"),
	in(StoreDir, "identity.json", "etcd.json", "branches.json", "lock", "purged", "seed.state",
		"state/state.db", "state/state.db.new", "state/state.db.next", "state/mark.json",
		"raft/journal.[0-9]*", "raft/stable.db", "raft/stable.db.tmp", "raft/vote", "raft/snapshots/[0-9]*-[0-9]*.snap", "raft/snapshots/[0-9]*-[0-9]*.tmp", "raft/snapshots/spare-*.tmp"),
)

// early is like state, but may exist before the marker. These names are nobody else's, except for that of the token,
// which stays if it was there first (see found).
var early = append(
	in("bin/"+hex(12), ".checked.json", "runc", "container-monitor", "skiff-cni", "containerd-shim-runc-v2", "kubectl", "skiff-backup", "skiff-compose", "volume-fence", ".*-[0-9]*"),
	TokenFile, "releases/v*/skiff-*.tar.gz", "quickstart.log", "quickstart.pid",
)

// saved is what Skiff makes to get a cluster back. It outlives the marker, so these names prove by themselves whose they
// are. Only `skiff uninstall --delete-data` deletes it. Volumes are not here: the kubelet's localvolume package knows them.
var saved = []string{
	BackupsDir + "/*_????????_*[0-9]_" + stamp + ".skiff", PassphrasesDir + "/" + hex(12), ReplacedDir + "/" + stamp + "*",
	BackupsDir + "/volumes/*_*_pvc-" + uuid + "_" + hex(8) + ".restic", BackupsDir + "/images/*_" + hex(8) + ".restic",
}

// forUsers are the folders that Skiff makes, but does not fill with anything in the other tables.
var forUsers = []string{"images", ManifestsDir, StaticDir + "/charts", StaticPodsDir, VolumesDir}

// wiped are the folders that the store empties, whatever is in them.
var wiped = in(StoreDir, "state", "raft")

// needed are the folders without which a server or an agent does not start. What uses one of the others checks its disk
// when it writes there.
var needed = slices.Concat([]string{".", "agent", "bin", "cni", "containerd", "kubelet", "logs/containers", "logs/pods", PKIDir, "pods", StaticPodsDir}, wiped)

// logLinks, and the link to the system's runc, are the only symbolic links in the tables.
var logLinks, runcLink = "logs/containers/*_*_*-" + hex(64) + ".log", "bin/" + hex(12) + "/runc"

const stamp = "[0-9]???????T??????Z"

var uuid = strings.Join([]string{hex(8), hex(4), hex(4), hex(4), hex(12)}, "-")

func hex(digits int) string { return strings.Repeat("[0-9a-f]", digits) }

func in(dir string, names ...string) []string {
	for i, name := range names {
		names[i] = dir + "/" + name
	}
	return names
}

// IsPodDir reports whether a name in the folder of the pods is one that Skiff gives: the UID of a pod or a static pod.
func IsPodDir(name string) bool { return matches(uuid, name) || matches(hex(32), name) }

func matches(pattern, name string) bool {
	is, _ := path.Match(pattern, name) // the patterns are valid
	return is
}

// find returns the relative paths in dir that match patterns, with the temporary files that a crash may have left of
// them (see atomicfile). The folders on the way may be links, or mount points.
func find(dir string, patterns ...string) (found []string) {
	listed := map[string][]os.DirEntry{}
	var walk func(at string, rest []string)
	walk = func(at string, rest []string) {
		entries, ok := listed[at]
		if !ok {
			entries, _ = os.ReadDir(filepath.Join(dir, at)) // most do not exist
			listed[at] = entries
		}
		for _, e := range entries {
			switch name := e.Name(); {
			case len(rest) > 1 && matches(rest[0], name):
				walk(path.Join(at, name), rest[1:])
			case len(rest) == 1 && (matches(rest[0], name) || e.Type().IsRegular() && matches("."+rest[0]+".[0-9]*", name)):
				found = append(found, path.Join(at, name))
			}
		}
	}
	for _, pattern := range patterns {
		walk(".", strings.Split(pattern, "/"))
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// folders returns the relative paths of those folders in dir that Skiff may have made for the entries of the tables,
// outer ones first.
func folders(dir string) []string {
	patterns := slices.Clone(forUsers)
	for _, pattern := range slices.Concat(state, early, saved, forUsers) {
		for p := path.Dir(pattern); p != "."; p = path.Dir(p) {
			patterns = append(patterns, p)
		}
	}
	return find(dir, patterns...)
}
