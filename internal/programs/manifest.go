package programs

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
)

// Names of the executables, which are also their file names.
const (
	Runc    = "runc"
	Monitor = "container-monitor"
	Shim    = "containerd-shim-runc-v2"
	CNI     = "skiff-cni"
	Kubectl = "kubectl"
	Backup  = "skiff-backup"
	Fence   = "volume-fence"
	Compose = "skiff-compose"
	pause   = "pause"
)

// ErrMissing means that skiff was built without its payload.
var ErrMissing = errors.New("this skiff was built without the executables that it needs to run containers; build it with `make build`")

// Entry describes one executable.
type Entry struct {
	Name string `json:"name"`
	// Version is the version of the upstream project, "" for our own programs.
	Version string `json:"version,omitempty"`
	// SHA256 and Size describe the extracted file.
	SHA256 string `json:"sha256"`
	Size   int64  `json:"size"`
	// Stored is the name of the embedded file, which is compressed with zstd.
	Stored string `json:"stored"`
	// Path is set in place of all but Name for an executable that is not embedded, but installed on the box.
	Path string `json:"path,omitempty"`
}

type manifest struct {
	Entries []Entry `json:"entries"`
	// id identifies this set of executables. It changes with any of them.
	id string
}

func (m *manifest) find(name string) (Entry, error) {
	for _, e := range m.Entries {
		if e.Name == name {
			return e, nil
		}
	}
	return Entry{}, fmt.Errorf("no executable %q in the payload: %w", name, ErrMissing)
}

// source is a set of executables: the embedded one, or one for tests.
type source struct {
	files    fs.FS
	manifest func() (*manifest, error)
}

func newSource(files fs.FS, dir string) *source {
	sub, err := fs.Sub(files, dir)
	return &source{files: sub, manifest: sync.OnceValues(func() (*manifest, error) {
		if err != nil {
			return nil, err
		}
		return readManifest(sub)
	})}
}

var builtin = newSource(embedded, filesDir)

func readManifest(files fs.FS) (*manifest, error) {
	data, err := fs.ReadFile(files, "manifest.json")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrMissing
	}
	if err != nil {
		return nil, err
	}
	m := &manifest{}
	if err := json.Unmarshal(data, m); err != nil {
		return nil, fmt.Errorf("read the payload's manifest: %w", err)
	}
	sum := sha256.Sum256(data)
	m.id = hex.EncodeToString(sum[:idSize])
	return m, nil
}

// Available returns ErrMissing if the executables are not embedded.
func Available() error {
	_, err := builtin.manifest()
	return err
}

// External reports whether a packager has chosen an executable of the box instead of an embedded one.
func External(name string) bool {
	entries, _ := Entries()
	return slices.ContainsFunc(entries, func(e Entry) bool { return e.Name == name && e.Path != "" })
}

// Entries returns the embedded executables, for example for `skiff version`.
func Entries() ([]Entry, error) {
	m, err := builtin.manifest()
	if err != nil {
		return nil, err
	}
	return m.Entries, nil
}

// idSize is the length of the ID of a build, in bytes.
const idSize = 6

// CLibraries returns a line for each C library that is linked into the executables, as scripts/c-libraries prints them.
func CLibraries() string {
	text, _ := fs.ReadFile(builtin.files, "c-libraries.txt") // a build without executables has none
	return string(text)
}
