package pki

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"

	"skiff/internal/files/atomicfile"
)

// writeIfChanged writes path only if its content or mode differs. This reduces the wear of flash
// cards, and does not wake watchers of the file.
func writeIfChanged(path string, data []byte, mode os.FileMode) error {
	old, err := os.ReadFile(path)
	if err == nil && bytes.Equal(old, data) {
		if st, err := os.Stat(path); err == nil && st.Mode().Perm() == mode {
			return nil
		}
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return atomicfile.Write(path, data, mode)
}
