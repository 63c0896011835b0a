package pki

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"

	"skiff/internal/files/atomicfile"
)

// replacingFile stores the files of ReplaceShared until all of them are written, because a key
// without its certificate would be useless.
const replacingFile = "replacing.json"

// HasShared reports whether files are the same as this server's copy of the shared identities.
func (p *PKI) HasShared(files map[string][]byte) bool {
	have, err := p.Shared()
	return err == nil && maps.EqualFunc(have, files, bytes.Equal)
}

// ReplaceShared replaces the identities that all servers share with files (see Shared), on disk and
// for all users of p. It issues the certificates again that the CAs have signed here. After a power
// cut, either all files are old or all are new.
func (p *PKI) ReplaceShared(files map[string][]byte) error {
	p.sharing.Lock()
	err := p.replace(files)
	p.sharing.Unlock()
	if err != nil {
		return fmt.Errorf("replace the cluster's identities: %w", err)
	}
	return p.eachLeaf((*Certificate).reissue)
}

func (p *PKI) replace(files map[string][]byte) error {
	if err := checkShared(files); err != nil {
		return err
	}
	states := map[string]*authorityState{}
	for _, name := range authorities {
		key, _, err := decodePEM(files[name+".key"])
		if err == nil && key == nil {
			err = errForeignKey
		}
		if err == nil {
			states[name], err = newAuthorityState(files[name+".crt"], key)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	keys, err := readAccountKeys(files[serviceAccountKey])
	if err != nil {
		return fmt.Errorf("%s: %w", serviceAccountKey, err)
	}
	if err := atomicfile.WriteJSON(filepath.Join(p.dir, replacingFile), files); err != nil {
		return err
	}
	if err := finishReplacing(p.dir); err != nil {
		return err
	}
	p.setLockdown(files[lockdownFile]) // first, so that whoever has used a new key sees it
	for name, a := range p.authorities() {
		a.state.Store(states[name])
	}
	p.accountKeys.Store(keys)
	return nil
}

// finishReplacing completes a ReplaceShared that was interrupted.
func finishReplacing(dir string) error {
	journal := filepath.Join(dir, replacingFile)
	data, err := os.ReadFile(journal)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var files map[string][]byte
	if err := json.Unmarshal(data, &files); err != nil {
		return fmt.Errorf("%s is damaged, restore %s from a backup: %w", journal, dir, err)
	}
	if err := writeShared(dir, files); err != nil {
		return err
	}
	return os.Remove(journal)
}

// reissue replaces the certificate, and notifies its users.
func (c *Certificate) reissue() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.renew("its CA changed")
}
