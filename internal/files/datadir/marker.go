package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	apimachineryversion "k8s.io/apimachinery/pkg/util/version"

	"skiff/internal/files/atomicfile"
	"skiff/internal/version"
)

// format must be increased in a release whose data earlier releases cannot read. Format 2 added
// encrypted Secrets. Format 3 added differences in the Raft log, and working copies of containerd's databases.
// Format 4 moved the statuses of containers into those, and packed values in the state file.
const format = 4

// Marker is the content of the file `version` in a data directory.
type Marker struct {
	// Format is the format of all files in the directory.
	Format int `json:"format"`
	// Skiff and Kubernetes name the version that used the directory last.
	Skiff      string `json:"skiff"`
	Kubernetes string `json:"kubernetes"`
	// Role is the role that the directory belongs to, if it was recorded; see ServedBy.
	Role Role `json:"role,omitempty"`
	// Node is the name of the node that the directory belongs to.
	Node string `json:"node,omitempty"`
	// Authority is the hash of the cluster's server CA, and Store the identity of its store.
	Authority string `json:"authority,omitempty"`
	Store     string `json:"store,omitempty"`
	// Witness is set for a server that only votes.
	Witness bool `json:"witness,omitempty"`
	// Listen is the address of a server's HTTPS port; invalid if an earlier version has written the
	// marker.
	Listen netip.AddrPort `json:"listen,omitzero"`
	// NetNS is the network namespace of the last process.
	NetNS NetNS `json:"place,omitzero"`
	// ClusterDNS are the addresses that were added to the node's loopback.
	ClusterDNS []netip.Addr `json:"clusterDNS,omitempty"`
	// ClusterCIDRs and ServiceCIDRs are the address ranges of a server's cluster.
	ClusterCIDRs []netip.Prefix `json:"clusterCIDRs,omitempty"`
	ServiceCIDRs []netip.Prefix `json:"serviceCIDRs,omitempty"`
	// RuntimeEndpoint is the socket of the node's container runtime, "" for the embedded one.
	RuntimeEndpoint string `json:"runtimeEndpoint,omitempty"`
	// RestoredFrom is the directory of the last backup that was restored. Those of volumes are looked for there as well.
	RestoredFrom string `json:"restoredFrom,omitempty"`
	// BackupPassphraseFile is the file with the passphrase for the server's backups, "" for
	// none.
	BackupPassphraseFile string `json:"backupPassphraseFile,omitempty"`
	// Kubeconfig is the file that the server writes the administrator's credentials to, ""
	// for none.
	Kubeconfig string `json:"kubeconfig,omitempty"`
	// External are the directories and files outside of the data directory that were created on its
	// behalf, outer ones first.
	External []string `json:"made,omitempty"`
	// Foreign are names that are kept with all that is below them. Earlier versions have recorded here what existed in the
	// directory before its first use.
	Foreign []string `json:"foreign,omitempty"`
	// Found are the relative paths that existed before the first use, although Skiff would have made them: the token, and
	// empty folders.
	Found []string `json:"found,omitempty"`
	// Place is where the directory was last used; see LastPlace.
	Place Place `json:"at,omitzero"`
	// BackupTo is where the server's regular backups go, and AuditLog its audit log, if that is not the default.
	BackupTo string `json:"backupTo,omitempty"`
	AuditLog string `json:"auditLog,omitempty"`
}

func (m *Marker) clone() Marker {
	c := *m
	c.ClusterDNS, c.External, c.Foreign = slices.Clone(m.ClusterDNS), slices.Clone(m.External), slices.Clone(m.Foreign)
	c.ClusterCIDRs, c.ServiceCIDRs = slices.Clone(m.ClusterCIDRs), slices.Clone(m.ServiceCIDRs)
	c.Found = slices.Clone(m.Found)
	return c
}

// NewerError is returned if a newer version has used a data directory, which this one might
// damage.
type NewerError struct {
	Dir string
	// Marker is the marker that the newer version has written.
	Marker Marker
}

func (e *NewerError) Error() string {
	return fmt.Sprintf("%s was last used by skiff %s (Kubernetes %s, data format %d), newer than this skiff %s (Kubernetes %s, data format %d): start that version or a later one (going back needs a backup from before the upgrade, see docs/operations/upgrades.md); nothing was changed",
		e.Dir, e.Marker.Skiff, e.Marker.Kubernetes, e.Marker.Format, version.Skiff, version.Kubernetes, format)
}

const markerName = "version"

func markerFile(dir string) string { return filepath.Join(dir, markerName) }

// ReadMarker returns the marker of a data directory, nil if it has none.
func ReadMarker(dir string) (*Marker, error) {
	b, err := os.ReadFile(markerFile(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var m Marker
	// A power cut may leave an empty file if there was none before.
	if len(b) == 0 {
		return nil, nil
	}
	if err := json.Unmarshal(b, &m); err != nil {
		return nil, fmt.Errorf("%s is damaged, or not skiff's: move it away, or choose another directory: %w", markerFile(dir), err)
	}
	if m.Format == 0 {
		return nil, notOurs(dir, markerFile(dir))
	}
	return &m, nil
}

// CheckReadable returns a NewerError if a newer version used the directory last, for commands that only read it.
func CheckReadable(dir string) error {
	m, err := ReadMarker(dir)
	if err != nil || m == nil {
		return nil // what they read says more about the directory
	}
	return m.checkVersion(dir)
}

// CheckUsable returns a NewerError if a newer version used the directory last, and a RoleError if
// the directory is for another role. It also returns the other errors for which Open refuses a directory.
func CheckUsable(dir string, as Role) error {
	if err := checkStart(dir); err != nil {
		return err
	}
	m, err := ReadMarker(dir)
	if err != nil || m == nil {
		return err
	}
	return m.check(dir, as)
}

// Own returns a marker with nothing but this version.
func Own() *Marker {
	var m Marker
	m.setVersion()
	return &m
}

// Reclaim marks a directory for an earlier version again, after a later one has failed to start. It returns a
// NewerError unless the directory is usable by that version. No process may use the directory.
func Reclaim(dir string, earlier *Marker) error {
	m, err := ReadMarker(dir)
	if err != nil || m == nil || !m.isNewerThan(earlier) {
		return err
	}
	if !m.UsableBy(earlier) {
		return &NewerError{Dir: dir, Marker: *m}
	}
	m.Skiff, m.Kubernetes = earlier.Skiff, earlier.Kubernetes
	b, err := m.encode()
	if err != nil {
		return err
	}
	return atomicfile.WriteSync(markerFile(dir), b, 0o600)
}

// check returns an error if this version cannot use the directory in a role.
func (m *Marker) check(dir string, as Role) error {
	if err := m.checkVersion(dir); err != nil {
		return err
	}
	return m.checkRole(dir, as)
}

// RoleError is returned if a data directory belongs to another role.
type RoleError struct {
	Dir string
	// Is is the directory's role, As the requested one.
	Is, As Role
}

func (e *RoleError) Error() string {
	return fmt.Sprintf("%s belongs to a skiff %s, not to a skiff %s: %s", e.Dir, e.Is, e.As, e.Advice())
}

// Advice says what to do about the error.
func (e *RoleError) Advice() string {
	return fmt.Sprintf("run it as that, or change its role with `%s`, which keeps volumes and pods", RejoinCommand(e.As))
}

// RejoinCommand returns the command that makes a box join a cluster again in a role, for messages.
func RejoinCommand(as Role) string {
	return "skiff rejoin " + string(as) + " --server https://HOST:6443 --token TOKEN"
}

// ServedBy returns the role that the directory belongs to, "" if no server or agent has used it
// yet.
func (m *Marker) ServedBy() Role {
	if m.Role == "" && m.Store != "" {
		return Server // marked by a version that did not record it
	}
	return m.Role
}

// checkRole returns an error if an agent uses a server's directory, or vice versa, because it would
// mistake the other's identities and pods for its own.
func (m *Marker) checkRole(dir string, as Role) error {
	is := m.ServedBy()
	if is == "" || is == as {
		return nil
	}
	return &RoleError{Dir: dir, Is: is, As: as}
}

func (m *Marker) encode() ([]byte, error) {
	b, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("encode the data directory's marker: %w", err)
	}
	return append(b, '\n'), nil
}

// checkVersion returns an error if a newer version has used the directory: it may have another
// format, or objects of a newer Kubernetes minor version, which this API server cannot read.
func (m *Marker) checkVersion(dir string) error {
	if m.isNewerThan(Own()) {
		return &NewerError{Dir: dir, Marker: *m}
	}
	return nil
}

func (m *Marker) isNewerThan(other *Marker) bool {
	return m.Format > other.Format || m.isAhead(other, 0)
}

// isAhead reports whether the marker's Kubernetes is more than some minor releases after the other one's. It is
// false if either is not a version.
func (m *Marker) isAhead(other *Marker, minors uint) bool {
	x, errX := apimachineryversion.ParseSemantic(m.Kubernetes)
	y, errY := apimachineryversion.ParseSemantic(other.Kubernetes)
	if errX != nil || errY != nil {
		return false
	}
	return x.Major() > y.Major() || x.Major() == y.Major() && x.Minor() > y.Minor()+minors
}

// UsableBy reports whether an earlier version can reclaim the directory. The next minor release of Kubernetes is no
// obstacle: both share a store during every upgrade of several servers, so it cannot write anything yet that the
// earlier one does not read.
func (m *Marker) UsableBy(earlier *Marker) bool {
	return m.Format <= earlier.Format && !m.isAhead(earlier, 1)
}

func (m *Marker) setVersion() {
	m.Format, m.Skiff, m.Kubernetes = format, version.Skiff, version.Kubernetes
}

// addExternal records what was created outside of the data directory.
func (m *Marker) addExternal(paths ...string) {
	for _, p := range paths {
		if !slices.Contains(m.External, p) {
			m.External = append(m.External, p)
		}
	}
}
