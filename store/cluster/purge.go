package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"skiff/internal/chans"
	"skiff/internal/files/atomicfile"
)

// purgedName is the file with the generation that was purged last.
const purgedName = "purged"

// purgeRetry is how often Purge checks for entries that were not committed yet.
const purgeRetry = time.Second

// Purge removes values that were deleted or overwritten before the call from this server's log,
// snapshots and state file. Otherwise they could be read there until their space is reused. Purge
// does nothing if this generation or a later one was already purged. The disk itself may keep the
// contents of removed files.
func (s *Store) Purge(ctx context.Context, generation int64) error {
	s.purgeMu.Lock()
	defer s.purgeMu.Unlock()
	done, err := s.Purged()
	if err == nil && done < generation {
		if err = s.purge(ctx); err == nil {
			err = atomicfile.WriteSync(s.path(purgedName), strconv.AppendInt(nil, generation, 10), 0o600)
		}
	}
	if err != nil {
		return fmt.Errorf("purge deleted values from the store's files: %w", err)
	}
	return nil
}

// Purged returns the generation that was purged last, 0 for none.
func (s *Store) Purged() (int64, error) {
	b, err := os.ReadFile(s.path(purgedName))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64)
}

func (s *Store) purge(ctx context.Context) error {
	if err := s.raftLog.StopRecycling(); err != nil {
		return err
	}
	if err := s.reconfigure(func(rc *raft.ReloadableConfig) { rc.TrailingLogs = 0 }); err != nil {
		return err
	}
	defer s.keepTrailingLogs(s.cfg.TrailingLogs)
	defer chans.Notify(s.reserve.due)
	snapshot := func() error {
		if err := s.snapshots.Wipe(); err != nil {
			return err
		}
		return errors.Join(s.raft.Snapshot().Error(), s.snapshots.Wipe())
	}
	if err := s.fsm.Rewrite(ctx, snapshot); err != nil {
		return err
	}
	for s.raftLog.Retired() { // some entries were not applied yet
		if !chans.Sleep(ctx, purgeRetry) {
			return ctx.Err()
		}
		if err := snapshot(); err != nil {
			return err
		}
	}
	for _, dir := range []string{s.path("raft"), s.path("raft", "snapshots")} {
		if err := atomicfile.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}
