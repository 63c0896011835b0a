package fsm

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"skiff/internal/files/atomicfile"
)

const (
	// formatVersion is the format version of the mark and the snapshots.
	formatVersion = 1
	// fileVersion is that of the state file. Version 2 added packed values.
	fileVersion = 2
)

// mark records whether the state file next to it can be trusted. It is replaced with a rename and
// synced before the first write to the state file in a boot.
type mark struct {
	Format  int    `json:"format"`
	Cluster string `json:"cluster"`
	// Boot identifies the boot of the kernel in which the state file was last written. The page
	// cache survives the process, but not a reboot.
	Boot string `json:"boot"`
	// Clean is set if the state file was synced and not written since.
	Clean bool `json:"clean"`
	// NeedsAdvance is set while volatile changes may have been lost, and the revision has not been
	// moved past theirs.
	NeedsAdvance bool `json:"jump,omitempty"`
	// PowerCut is when the store last came back from such a loss, in seconds since 1970, 0 for never.
	PowerCut int64 `json:"powerCut,omitempty"`
}

// BootID returns the kernel's identifier of this boot, "" if it has none.
func BootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

func readMark(path string) (*mark, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var m mark
	if err := json.Unmarshal(b, &m); err != nil {
		// This is not an error: without its mark, the state file is rebuilt.
		return nil, nil
	}
	return &m, nil
}

func (m *mark) check(path, cluster string) error {
	if m.Format > formatVersion {
		return fmt.Errorf("%s has format version %d, this skiff supports up to %d: use the newer version that wrote it", path, m.Format, formatVersion)
	}
	if m.Cluster != cluster {
		return fmt.Errorf("%s belongs to cluster %s, but the raft log belongs to cluster %s: use a separate data directory for each cluster, or remove %s to rebuild it from the raft log",
			path, m.Cluster, cluster, filepath.Dir(path))
	}
	return nil
}

// trusted reports whether the state file can be trusted in this boot.
func (m *mark) trusted(boot string) bool { return m.Clean || m.Boot == boot && boot != "" }

func (m *mark) write(path string) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return atomicfile.OverwriteIfFull(atomicfile.WriteSync(path, text, 0o600), path, text)
}
