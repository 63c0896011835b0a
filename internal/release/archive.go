package release

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"aead.dev/minisign"
)

// URL is where releases are published, "" if that is unknown. The linker sets it (see the Makefile).
var URL string

// archs are the architectures of releases, as Go names them.
var archs = []string{"amd64", "arm64", "arm", "riscv64"}

// Archive identifies the archive of a release for one architecture.
type Archive struct {
	// Version is the release's tag, v0.3.0, and Arch the architecture as Go names it.
	Version string `json:"version"`
	Arch    string `json:"arch,omitempty"`
}

func (a Archive) String() string { return a.Version + " for " + a.Arch }

// Name returns the name of the published file.
func (a Archive) Name() string { return a.executable() + ".tar.gz" }

func (a Archive) executable() string { return "skiff-" + a.Arch }

// Validate returns an error unless a release can have this archive. Only then may its fields be used in
// paths and URLs.
func (a Archive) Validate() error {
	if !slices.Contains(archs, a.Arch) {
		return fmt.Errorf("there are no releases for the architecture %.20q", a.Arch)
	}
	return CheckVersion(a.Version)
}

// signedComment matches the trusted comment of an archive's SignatureFile, which scripts/release writes. The
// signature covers it, unlike the name of the file.
var signedComment = regexp.MustCompile(`^Skiff (\S+), ` + SumsFile + ` of skiff-(\w+)\.tar\.gz$`)

// ReadArchive reads skiff-ARCH.tar.gz to its end, verifies it with the key in this executable, and returns
// the version and the architecture that were signed. It copies the archive's executable to w before it can
// know whether that is genuine: after an error, the caller must discard it.
func ReadArchive(r io.Reader, w io.Writer) (Archive, error) {
	if !HasKey() {
		return Archive{}, ErrNoKey
	}
	c, err := unpack(r, w)
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		return Archive{}, errors.New("the archive is incomplete; " + again)
	}
	if errors.Is(err, gzip.ErrHeader) || errors.Is(err, tar.ErrHeader) || err == nil && (c.sums == nil || c.signature == nil) {
		return Archive{}, errors.New("this is not the archive of a release; use a file named skiff-ARCH.tar.gz")
	}
	if err != nil {
		return Archive{}, fmt.Errorf("unpack the archive: %w; %s", err, again)
	}
	return c.verify(key())
}

// contents are the parts of an archive that its verification needs.
type contents struct {
	sums, signature []byte
	// name is the name of the executable, and digest its SHA-256 hash.
	name   string
	digest []byte
}

func unpack(r io.Reader, executable io.Writer) (*contents, error) {
	unzipped, err := gzip.NewReader(r)
	if err != nil {
		return nil, err
	}
	all, c := io.LimitReader(unzipped, maxFile), &contents{}
	for files := tar.NewReader(all); ; {
		h, err := files.Next()
		switch {
		case err == io.EOF:
			_, err = io.Copy(io.Discard, all) // gzip's checksum is at the very end
			return c, err
		case err != nil:
		case h.Name == SumsFile:
			c.sums, err = io.ReadAll(io.LimitReader(files, maxSums))
		case h.Name == SignatureFile:
			c.signature, err = io.ReadAll(io.LimitReader(files, maxSignature))
		case strings.HasPrefix(h.Name, "skiff-") && c.name == "":
			hash := sha256.New()
			_, err = io.Copy(io.MultiWriter(hash, executable), files)
			c.name, c.digest = h.Name, hash.Sum(nil)
		}
		if err != nil {
			return nil, err
		}
	}
}

func (c *contents) verify(key string) (Archive, error) {
	if err := checkSignature(c.sums, c.signature, key); err != nil {
		return Archive{}, err
	}
	var s minisign.Signature
	if err := s.UnmarshalText(c.signature); err != nil {
		return Archive{}, err
	}
	signed := signedComment.FindStringSubmatch(s.TrustedComment)
	if signed == nil {
		return Archive{}, fmt.Errorf("the signature is for %.100q, not for the archive of a release; %s", s.TrustedComment, again)
	}
	a := Archive{Version: signed[1], Arch: signed[2]}
	sums, err := parseSums(c.sums)
	if err != nil {
		return Archive{}, err
	}
	if c.name != a.executable() || !bytes.Equal(c.digest, sums[c.name]) {
		return Archive{}, fmt.Errorf("%s is missing, damaged or was changed: its checksum differs from the one in %s; %s", a.executable(), SumsFile, again)
	}
	return a, a.Validate()
}

// Read is like ReadArchive, but also returns an error if the archive is another one than a.
func (a Archive) Read(r io.Reader, executable io.Writer) error {
	signed, err := ReadArchive(r, executable)
	if err == nil && (Compare(signed.Version, a.Version) != 0 || signed.Arch != a.Arch) {
		return fmt.Errorf("the archive has %s, not %s; replace it", signed, a)
	}
	return err
}
