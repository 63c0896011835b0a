package pki

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"skiff/internal/files/atomicfile"
)

// authorities are the names of all CAs, in the order in which their files are written. A key is
// written before its certificate, so that a power cut between the two leaves nothing that counts as
// a CA. The server CA is last: a directory with its certificate has all others (ReadHash).
var authorities = []string{kubeletCA, clientCA, frontProxyCA, peerCA, serverCA}

// sharedFiles are the files that all servers of a cluster share.
var sharedFiles = func() []string {
	files := []string{clusterSecretFile, formerFile, lockdownFile, endedFile, serviceAccountKey}
	for _, name := range authorities {
		files = append(files, name+".key", name+".crt")
	}
	return files
}()

// optionalFiles are the files that clusters of earlier versions, or with their first CAs, do not
// have.
var optionalFiles = []string{clusterSecretFile, formerFile, lockdownFile, endedFile, kubeletCA + ".key", kubeletCA + ".crt"}

// Shared returns the files of p that another server of the cluster needs, by name, for
// InstallShared. They give full control over the cluster.
func (p *PKI) Shared() (map[string][]byte, error) {
	p.sharing.RLock()
	defer p.sharing.RUnlock()
	files := map[string][]byte{}
	for _, name := range sharedFiles {
		data, err := os.ReadFile(filepath.Join(p.dir, name))
		if errors.Is(err, fs.ErrNotExist) && slices.Contains(optionalFiles, name) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read the cluster's identities: %w", err)
		}
		files[name] = data
	}
	return files, nil
}

// InstallShared writes the files that Shared returned on another server to dir. It creates dir if
// necessary. dir must not contain another cluster's identities. Repeating an interrupted call
// completes it.
func InstallShared(dir string, files map[string][]byte) error {
	err := os.MkdirAll(dir, 0o700)
	if err == nil {
		err = checkShared(files)
	}
	if err == nil {
		err = sameCluster(dir, files)
	}
	if err == nil {
		err = writeShared(dir, files)
	}
	if err != nil {
		return fmt.Errorf("write the cluster's identities: %w", err)
	}
	return nil
}

// sameCluster returns an error if files belong to another cluster than the files in dir.
func sameCluster(dir string, files map[string][]byte) error {
	has, err := ReadHash(dir)
	if err != nil || has == "" {
		return err
	}
	_, certs, err := decodePEM(files[serverCA+".crt"])
	if err != nil {
		return err
	}
	known := formerHashes(files[formerFile])
	for _, c := range certs {
		known = append(known, HashOfCertificate(c))
	}
	if !slices.Contains(known, has) {
		return fmt.Errorf("%s contains the identities of another cluster", dir)
	}
	return nil
}

// checkShared returns an error if files are not the identities of a cluster.
func checkShared(files map[string][]byte) error {
	for name := range files {
		if !slices.Contains(sharedFiles, name) {
			return fmt.Errorf("unknown file %q: does the other server have a newer version?", name)
		}
	}
	for _, name := range sharedFiles {
		if _, ok := files[name]; !ok && !slices.Contains(optionalFiles, name) {
			return fmt.Errorf("%s is missing: does the other server have an older version?", name)
		}
	}
	return nil
}

func writeShared(dir string, files map[string][]byte) error {
	for _, name := range sharedFiles {
		data, ok := files[name]
		if !ok {
			continue
		}
		mode := fs.FileMode(0o600)
		if strings.HasSuffix(name, ".crt") {
			mode = 0o644
		}
		if err := atomicfile.WriteSync(filepath.Join(dir, name), data, mode); err != nil {
			return err
		}
	}
	return nil
}

// IsCluster reports whether hash is the hash of a current or former server CA of the cluster whose
// identities are in dir.
func IsCluster(dir, hash string) bool {
	if has, err := ReadHash(dir); err == nil && has == hash {
		return true
	}
	return slices.Contains(ReadFormerHashes(dir), hash)
}

// ReadFormerHashes returns the hashes of the replaced server CAs, as recorded in dir.
func ReadFormerHashes(dir string) []string {
	data, err := os.ReadFile(filepath.Join(dir, formerFile))
	if err != nil {
		return nil // none was
	}
	return formerHashes(data)
}

func formerHashes(data []byte) []string { return strings.Fields(string(data)) }

// ID returns the cluster's permanent identifier: the hash of its first server CA.
func (p *PKI) ID() string {
	if former := ReadFormerHashes(p.dir); len(former) > 0 {
		return former[0]
	}
	return p.Server.Hash()
}

// AddFormerHash adds a hash to ReadFormerHashes.
func AddFormerHash(dir, hash string) error {
	had := ReadFormerHashes(dir)
	if slices.Contains(had, hash) {
		return nil
	}
	return atomicfile.WriteSync(filepath.Join(dir, formerFile), formerText(had, hash), 0o600)
}

func formerText(had []string, hash string) []byte {
	if !slices.Contains(had, hash) {
		had = append(slices.Clone(had), hash)
	}
	return []byte(strings.Join(had, "\n") + "\n")
}

// ServerCAFile returns the file in dir with the certificates of the server CA.
func ServerCAFile(dir string) string { return filepath.Join(dir, serverCA+".crt") }
