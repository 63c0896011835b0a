package volume

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/podfile"
)

// WriteRecord writes what a driver has to know about a volume after a restart to a JSON file in dir, which it creates.
func WriteRecord(dir, name string, mode fs.FileMode, record any) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	b, err := json.Marshal(record)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(dir, name), b, mode)
}

// ReadRecord reads up to limit bytes of such a file into record. It returns false if there is none, or if a power cut has
// damaged it, which has also ended what it describes.
func ReadRecord(dir, name string, limit int64, record any) (bool, error) {
	b, err := podfile.Head(filepath.Join(dir, name), limit)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil && json.Unmarshal(b, record) == nil, err
}
