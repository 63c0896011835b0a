package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"github.com/klauspost/compress/gzip"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"aead.dev/minisign"
)

// file is a file in an archive or an image.
type file struct {
	// name has no leading slash; that of a directory ends in one.
	name string
	mode int64
	// data is the content, unless path is the file that has it.
	data []byte
	path string
}

// writeArchive writes skiff-ARCH.tar.gz, which has everything that a box without internet access
// needs, and its signature.
func (r *release) writeArchive(arch string) error {
	files, err := r.archiveFiles(arch)
	if err != nil {
		return err
	}
	sums, err := sumFiles(files)
	if err != nil {
		return err
	}
	signed := minisign.NewReader(bytes.NewReader(sums))
	if _, err := io.Copy(io.Discard, signed); err != nil {
		return err
	}
	name := r.archive(arch)
	files = append(files,
		file{name: sumsName, mode: 0o644, data: sums},
		file{name: sumsName + ".minisig", mode: 0o644, data: r.signature(signed, sumsName+" of "+name)},
	)
	path := filepath.Join(r.dist, name)
	if err := writeFile(path, func(w io.Writer) error { return writeTarGz(w, r.date, files) }); err != nil {
		return err
	}
	return r.sign(path)
}

func executable(arch string) string           { return "skiff-" + arch }
func (r *release) archive(arch string) string { return executable(arch) + ".tar.gz" }

// archiveFiles returns the files of an archive, without their checksums.
func (r *release) archiveFiles(arch string) ([]file, error) {
	skiff := file{name: executable(arch), mode: 0o755, path: filepath.Join(r.dist, executable(arch))}
	sums, err := sumFiles([]file{skiff})
	if err != nil {
		return nil, err
	}
	install, err := r.installer(sums)
	if err != nil {
		return nil, err
	}
	licenses, err := r.licensesFile(arch, licensesName)
	if err != nil {
		return nil, err
	}
	files := []file{
		{name: "install.sh", mode: 0o755, data: install},
		skiff,
		{name: "LICENSE", mode: 0o644, path: "LICENSE"},
		licenses,
		{name: "example/", mode: 0o755},
		{name: "example/images.tar.gz", mode: 0o644, path: filepath.Join(r.example, arch, "images.tar.gz")},
	}
	manifests, err := filepath.Glob("docs/examples/*.yaml")
	if err != nil || len(manifests) == 0 {
		return nil, errors.Join(err, errors.New("docs/examples has no manifests"))
	}
	for _, path := range manifests {
		files = append(files, file{name: "example/" + filepath.Base(path), mode: 0o644, path: path})
	}
	return files, nil
}

func writeTarGz(w io.Writer, date time.Time, files []file) error {
	z, err := gzip.NewWriterLevel(w, gzip.BestCompression)
	if err != nil {
		return err
	}
	if err := writeTar(z, date, files); err != nil {
		return err
	}
	return z.Close()
}

func writeTar(w io.Writer, date time.Time, files []file) error {
	t := tar.NewWriter(w)
	for _, f := range files {
		if err := f.writeTo(t, date); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
	}
	return t.Close()
}

func (f file) writeTo(t *tar.Writer, date time.Time) error {
	content, size, err := f.open()
	if err != nil {
		return err
	}
	defer content.Close()
	h := &tar.Header{Typeflag: tar.TypeReg, Name: f.name, Mode: f.mode, Size: size, ModTime: date, Format: tar.FormatUSTAR}
	if strings.HasSuffix(f.name, "/") {
		h.Typeflag = tar.TypeDir
	}
	if err := t.WriteHeader(h); err != nil {
		return err
	}
	_, err = io.Copy(t, content)
	return err
}

// open returns the content of a file and its size.
func (f file) open() (io.ReadCloser, int64, error) {
	if f.path == "" {
		return io.NopCloser(bytes.NewReader(f.data)), int64(len(f.data)), nil
	}
	content, err := os.Open(f.path)
	if err != nil {
		return nil, 0, err
	}
	var info fs.FileInfo
	if info, err = content.Stat(); err != nil {
		return nil, 0, errors.Join(err, content.Close())
	}
	return content, info.Size(), nil
}

// writeFile creates a file with what write writes.
func writeFile(path string, write func(io.Writer) error) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(write(f), f.Close())
}
