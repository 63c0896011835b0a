package dirwalk

import (
	"bytes"
	"encoding/binary"
)

// entry is an entry of a directory.
type entry struct {
	name string
	// next is the position of the entry after this one.
	next int64
}

// headerSize is the size of the fields before the name in the kernel's struct linux_dirent64: the inode (8 bytes), the
// position of the next entry (8), the size of this one (2) and its type (1).
const headerSize = 19

// nextEntry decodes the first entry of what getdents64 has returned, and returns the rest.
func nextEntry(data []byte) (entry, []byte) {
	size := binary.NativeEndian.Uint16(data[16:])
	name, _, _ := bytes.Cut(data[headerSize:size], []byte{0})
	return entry{string(name), int64(binary.NativeEndian.Uint64(data[8:]))}, data[size:]
}
