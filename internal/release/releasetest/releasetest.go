// Package releasetest makes signed archives of releases for tests of upgrades.
//
//	version.ReleaseKey = releasetest.PublicKey()
//	data := releasetest.Archive(t, release.Archive{Version: "v0.2.0", Arch: "arm"}, executable)
package releasetest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"sync"
	"testing"

	"aead.dev/minisign"

	"skiff/internal/release"
	"skiff/internal/version"
)

// key signs all archives of a process.
var key = sync.OnceValue(func() minisign.PrivateKey {
	_, private, err := minisign.GenerateKey(nil)
	if err != nil {
		panic(err)
	}
	return private
})

// PublicKey returns the key that verifies the archives.
func PublicKey() string { return key().Public().(minisign.PublicKey).String() }

// File is a file in an archive.
type File struct {
	Name string
	Data []byte
}

// Files returns the files of an archive: the executable, its checksum, and the signature.
func Files(a release.Archive, executable []byte) []File {
	name := "skiff-" + a.Arch
	sums := fmt.Appendf(nil, "%x  %s\n", sha256.Sum256(executable), name)
	message := minisign.NewReader(bytes.NewReader(sums))
	_, _ = io.Copy(io.Discard, message) // reads from memory
	signature := message.SignWithComments(key(), "Skiff "+a.Version+", "+release.SumsFile+" of "+a.Name(), "a test")
	return []File{{name, executable}, {release.SumsFile, sums}, {release.SignatureFile, signature}}
}

// Archive returns an archive that is not really compressed, which is fast.
func Archive(t testing.TB, a release.Archive, executable []byte) []byte {
	t.Helper()
	return Pack(t, gzip.NoCompression, Files(a, executable))
}

// Pack returns an archive of any files, with one of gzip's levels of compression.
func Pack(t testing.TB, level int, files []File) []byte {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var packed bytes.Buffer
	zipped, err := gzip.NewWriterLevel(&packed, level)
	check(err)
	w := tar.NewWriter(zipped)
	for _, f := range files {
		check(w.WriteHeader(&tar.Header{Name: f.Name, Mode: 0o755, Size: int64(len(f.Data))}))
		_, err := w.Write(f.Data)
		check(err)
	}
	check(w.Close())
	check(zipped.Close())
	return packed.Bytes()
}

// Script returns an executable that reports a version like skiff, and runs lines of the shell for any other
// command.
func Script(skiff, lines string) []byte {
	return fmt.Appendf(nil, "#!/bin/sh\n[ \"$1\" != version ] || exec echo '{\"skiff\": %q, \"kubernetes\": {\"gitVersion\": %q}}'\n%s\n", skiff, version.Kubernetes, lines)
}
