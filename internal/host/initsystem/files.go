package initsystem

import (
	"bytes"
	"io/fs"

	"skiff/scripts"
)

// program is the executable that the embedded files name, and dataDir the data directory.
const (
	program = "/usr/local/bin/skiff"
	dataDir = "/var/lib/skiff"
)

// file returns an embedded file that is to be written to path.
func (s Service) file(name, path string, mode fs.FileMode) File {
	b, err := scripts.Services.ReadFile(name)
	if err != nil {
		panic(err) // scripts.Services names the files
	}
	return File{Path: path, Mode: mode, Content: bytes.ReplaceAll(b, []byte(program), []byte(s.Program))}
}
