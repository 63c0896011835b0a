package move

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
)

// A disabled service can be started by hand, and k3s's install.sh enables it again. But every k3s reads the files in
// config.yaml.d, and exits with an error that quotes the value if a flag's number is none.
const (
	guard = `# This file keeps k3s from starting: it would run the applications a second time.
v: "this box has moved to Skiff; to go back, run: skiff migrate undo"
`
	lastGuard = `# This file keeps k3s from starting: two nodes on one box interfere with each other.
v: "this box has moved to Skiff; to use k3s again, uninstall Skiff and delete this file in config.yaml.d"
`
)

// refusal is put into the scripts of k3s. They would delete the way back and the snapshots of etcd, and take the network
// namespaces from Skiff's pods.
const refusal = "echo 'This box has moved to Skiff. To remove k3s and keep your data, run: skiff migrate finish' >&2; exit 1\n"

// scripts returns the scripts that install.sh has written.
func (k K3s) scripts() (paths []string) {
	for _, name := range []string{"k3s-killall.sh", k.Service + "-uninstall.sh"} {
		if path := filepath.Join(filepath.Dir(k.Program), name); exists(path) {
			paths = append(paths, path)
		}
	}
	return paths
}

// retire keeps k3s from starting, in whatever way. The one that runs goes on.
func (m *Migration) retire(ctx context.Context) error {
	k := m.Journal.K3s
	for _, path := range k.Guards {
		if err := makeDir(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := atomicfile.WriteSync(path, []byte(guard), 0o644); err != nil {
			return err
		}
	}
	err := k.editScripts(func(text []byte) []byte { return bytes.Replace(text, []byte("\n"), []byte("\n"+refusal), 1) })
	if err != nil {
		return err
	}
	return m.Box.DisableK3s(ctx)
}

func (m *Migration) reinstate(ctx context.Context) error {
	k := m.Journal.K3s
	if err := k.editScripts(func(text []byte) []byte { return bytes.ReplaceAll(text, []byte(refusal), nil) }); err != nil {
		return err
	}
	for _, path := range k.Guards {
		if !exists(path) {
			continue
		}
		if err := errors.Join(os.Remove(path), atomicfile.SyncDir(filepath.Dir(path))); err != nil {
			return err
		}
		_ = unix.Rmdir(filepath.Dir(path)) // it stays if it has other files
	}
	return m.Box.StartK3s(ctx)
}

func (k K3s) editScripts(edit func([]byte) []byte) error {
	for _, path := range k.scripts() {
		text, err := os.ReadFile(path)
		info, statErr := os.Stat(path)
		if err := errors.Join(err, statErr); err != nil {
			return err
		}
		if edited := edit(text); !bytes.Equal(edited, text) {
			if err := atomicfile.WriteSync(path, edited, info.Mode().Perm()); err != nil && !errors.Is(err, unix.EROFS) {
				return err
			}
		}
	}
	return nil
}
