package state

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/pki"
	"skiff/server/cluster/membership"
	"skiff/server/cluster/peertls"
	"skiff/store/cluster"
)

// recoverCluster makes this server the only member of its cluster, with the state that it has. It
// runs only once: a flag left in a unit file must not split the cluster again. The name of the half
// that has superseded this server cannot be such a leftover.
func (c startup) recoverCluster(ctx context.Context, dir *datadir.Dir) (err error) {
	note := filepath.Join(c.DataDir, "recovered")
	done, err := os.ReadFile(note)
	superseded := membership.Superseded(c.DataDir)
	if err == nil && (superseded == nil || !slices.Contains(c.InsteadOf, superseded.By)) {
		slog.Warn("recover: ignoring the flag, the cluster was already recovered: remove the flag, or remove the file to recover again", "at", strings.TrimSpace(string(done)), "file", note)
		return nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("recover: %w", err)
	}
	// The cluster's ID changes, so the recorded one is no longer valid.
	was := dir.Marker().Store
	if err := dir.Update(func(m *datadir.Marker) { m.Store = "" }); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, dir.Update(func(m *datadir.Marker) { m.Store = was }))
		}
	}()
	p, err := pki.Open(pki.Config{Dir: datadir.PKI(c.DataDir)})
	if err != nil {
		return err
	}
	network := peertls.New(func() string { return "" }) // it does not accept connections
	if err := network.SetIdentity(p, c.NodeName); err != nil {
		return err
	}
	r, err := cluster.Recover(ctx, datadir.Store(c.DataDir), network, slog.Default(), c.InsteadOf...)
	if err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	if err := atomicfile.WriteSync(note, []byte(time.Now().UTC().Format(time.RFC3339)+"\n"), 0o600); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	slog.Warn("this server is now the only member, changes that had not reached it are lost: bring the others back with `skiff rejoin server`",
		"last_change", r.LastWritten.UTC().Format(time.RFC3339), "revision", r.Revision, "without", r.RemovedServers)
	return nil
}
