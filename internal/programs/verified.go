package programs

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"

	"skiff/internal/files/atomicfile"
)

// recordFile records which extracted files are intact, and the state of their inodes when they were
// verified. Programs cannot set a file's change time, so any later write is detected.
const recordFile = ".checked.json"

type fileState struct {
	SHA256 string `json:"sha256"`
	Size   int64  `json:"size"`
	Inode  uint64 `json:"inode"`
	Ctime  int64  `json:"ctime"`
	// Boot is the ID of the boot during which the file was verified. Until the next boot, the file
	// may exist only in the page cache. It is then hashed again, as read from disk, and Boot is set
	// to "".
	Boot string `json:"boot,omitempty"`
}

// verifiedFiles records which files are intact.
type verifiedFiles struct {
	dir, boot string

	files   map[string]fileState
	changed bool
}

// loadVerified loads the record. If it is missing or damaged, loadVerified returns an empty one,
// and all files are verified again.
func loadVerified(dir string) *verifiedFiles {
	r := &verifiedFiles{dir: dir, boot: bootID()}
	data, err := os.ReadFile(filepath.Join(dir, recordFile))
	if err != nil || json.Unmarshal(data, &r.files) != nil || r.files == nil {
		r.files = map[string]fileState{}
	}
	return r
}

// bootID returns an ID that changes with every boot.
func bootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}

func (v *verifiedFiles) isVerified(e Entry) bool {
	now, err := statFile(filepath.Join(v.dir, e.Name), e)
	if err != nil || now.Size != e.Size {
		return false
	}
	old := v.files[e.Name]
	return old.same(now) && (old.Boot == "" || old.Boot == v.boot)
}

// add records that a file was verified.
func (v *verifiedFiles) add(e Entry) error {
	now, err := statFile(filepath.Join(v.dir, e.Name), e)
	if err != nil {
		return err
	}
	if old := v.files[e.Name]; !old.same(now) || old.Boot == v.boot {
		now.Boot = v.boot
	}
	v.files[e.Name] = now
	v.changed = true
	return nil
}

// same reports whether both describe the same state of the same file.
func (f fileState) same(other fileState) bool {
	f.Boot, other.Boot = "", ""
	return f == other
}

func statFile(path string, e Entry) (fileState, error) {
	info, err := os.Stat(path)
	if err != nil {
		return fileState{}, err
	}
	ino, ctime := inode(info)
	return fileState{SHA256: e.SHA256, Size: info.Size(), Inode: ino, Ctime: ctime}, nil
}

// save writes the record if it has changed.
func (v *verifiedFiles) save() error {
	if !v.changed {
		return nil
	}
	data, err := json.Marshal(v.files)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(v.dir, recordFile), data, 0o600)
}
