package cluster

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
)

const (
	// identityFormat 2 keeps raft's stable store in a raft-boltdb file. Format 1 used an earlier
	// version's `vote` file.
	identityFormat = 2
	identityName   = "identity.json"
)

// identity records which cluster and server a data directory belongs to.
type identity struct {
	Format  int    `json:"format"`
	Cluster string `json:"cluster"`
	Node    string `json:"node"`
	// Joining is set until the server has received the log. Only while it is set may the log be
	// empty, because a voter that has lost its log must not vote again.
	Joining bool `json:"joining,omitempty"`
}

// readIdentity returns the identity in a file, nil if there is none.
func readIdentity(path string) (*identity, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var id identity
	if err := json.Unmarshal(b, &id); err != nil {
		return nil, fmt.Errorf("%s is damaged (%w): run `skiff rejoin server` if the cluster has other servers, or else `skiff backup restore`", path, err)
	}
	if id.Format > identityFormat {
		return nil, fmt.Errorf("%s has format version %d, this skiff supports up to %d: use the newer version that wrote it", path, id.Format, identityFormat)
	}
	return &id, nil
}

func newIdentity(node string) *identity {
	return &identity{Format: identityFormat, Cluster: rand.Text(), Node: node}
}

// write stores the identity atomically, so that it survives a power cut.
func (id *identity) write(path string) error {
	return atomicfile.WriteJSON(path, id)
}

// InUseError reports that another process uses a data directory.
type InUseError struct{ Dir string }

func (i *InUseError) Error() string {
	return fmt.Sprintf("the data directory %s is in use by another process: stop it first, or choose another data directory", i.Dir)
}

// lockDir locks a data directory for this process.
func lockDir(dir string) (*os.File, error) {
	path := filepath.Join(dir, "lock")
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, &InUseError{dir}
		}
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return f, nil
}
