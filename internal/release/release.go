// Package release verifies the files of a release before they are used: the archive that
// install.sh has downloaded, or that somebody has carried to a box without internet access.
//
//	err := release.VerifyDir(filepath.Dir(executable))
//	if errors.Is(err, release.ErrNotRelease) || errors.Is(err, release.ErrNoKey) {
//		// There is nothing to verify: no signed files, or an executable that was built without a key.
//	}
//
// docs/internals/releasing.md describes the files, and how the key gets into the executable.
package release

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"aead.dev/minisign"

	"skiff/internal/version"
)

const (
	// SumsFile lists the files of a release with their SHA-256 checksums, in the format of sha256sum.
	SumsFile = "SHA256SUMS"
	// SignatureFile is the signature of SumsFile, in minisign's format.
	SignatureFile = SumsFile + ".minisig"
)

// Limits for files that are not verified yet, in bytes.
const (
	maxSums      = 1 << 20
	maxSignature = 16 << 10 // minisign's comments have at most 8 KiB each
	maxFile      = 1 << 30
)

// again ends the errors about incomplete and changed files.
const again = "copy or download the release again"

var (
	// ErrNotRelease says that a directory has neither a list of files nor its signature.
	ErrNotRelease = errors.New("it has no " + SumsFile + ", so it is not an unpacked release")
	// ErrNoKey says that this executable was not built for a release.
	ErrNoKey = errors.New("this executable was built without a release key, so it cannot verify releases; upgrade with `skiff install`")
)

// key returns the key in this executable, "" if there is none. The Makefile puts dashes in its place then,
// which tests of upgrades overwrite in a copy.
func key() string { return strings.Trim(version.ReleaseKey, "-") }

// HasKey reports whether this executable can verify releases.
func HasKey() bool { return key() != "" }

// VerifyDir checks that dir has the files of a release, complete and unchanged: the signature of
// SumsFile with the key in this executable (version.ReleaseKey), and the checksum of every file that
// it lists. The subdirectories of the release must not contain other files. Next to the release's
// files, dir may have others, because users unpack archives where they are.
//
// The error is ErrNotRelease or ErrNoKey (see errors.Is) if there is nothing to verify.
func VerifyDir(dir string) error {
	if err := verify(dir, key()); err != nil {
		return fmt.Errorf("verify the release in %s: %w", dir, err)
	}
	return nil
}

func verify(dir, key string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	_, sumsErr := root.Lstat(SumsFile)
	_, signatureErr := root.Lstat(SignatureFile)
	if errors.Is(sumsErr, fs.ErrNotExist) && errors.Is(signatureErr, fs.ErrNotExist) {
		return ErrNotRelease
	}
	if key == "" {
		return ErrNoKey
	}
	text, err := read(root, SumsFile, maxSums)
	if err != nil {
		return err
	}
	signature, err := read(root, SignatureFile, maxSignature)
	if err != nil {
		return err
	}
	if err := checkSignature(text, signature, key); err != nil {
		return err
	}
	sums, err := parseSums(text)
	if err != nil {
		return err
	}
	return sums.check(root)
}

// checkSignature only accepts signatures of the text's hash, which is how releases are signed.
// Minisign's older signatures, of the text itself, can be confused with those of comments.
func checkSignature(text, signature []byte, key string) error {
	var public minisign.PublicKey
	if err := public.UnmarshalText([]byte(key)); err != nil {
		return fmt.Errorf("the release key in this executable: %w", err)
	}
	var s minisign.Signature
	if err := s.UnmarshalText(signature); err != nil {
		return fmt.Errorf("%s is damaged (%w); %s", SignatureFile, err, again)
	}
	if s.KeyID != public.ID() {
		return fmt.Errorf("%s was signed with a different key than the one in this executable; download the release from its official address", SumsFile)
	}
	if s.Algorithm != minisign.HashEdDSA || !minisign.Verify(public, text, signature) {
		return fmt.Errorf("the signature of %s is wrong, so somebody has changed it; download the release from its official address", SumsFile)
	}
	return nil
}

// read returns the content of a small file.
func read(root *os.Root, name string, limit int64) ([]byte, error) {
	f, err := open(root, name, limit)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, limit)) // it may grow meanwhile
}

// open opens a regular file with at most limit bytes. Others, like named pipes and links to devices,
// could block or never end.
func open(root *os.Root, name string, limit int64) (*os.File, error) {
	info, err := root.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s is missing; %s", name, again)
	}
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", name)
	}
	if info.Size() > limit {
		return nil, fmt.Errorf("%s has %d bytes, more than any file of a release", name, info.Size())
	}
	return root.Open(name)
}
