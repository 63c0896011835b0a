package images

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

	"skiff/internal/files/dirwatch"
)

// Importer imports archives into the container runtime.
type Importer interface {
	// ImportPinned imports the archive at path. It excludes the images from garbage collection,
	// because they cannot be pulled again from a registry.
	ImportPinned(ctx context.Context, path string) (Imported, error)
	// HasImages reports whether the runtime has all images of these names.
	HasImages(ctx context.Context, names []string) bool
}

// ArchiveExtensions are the ends of the names of archives. Those that are compressed with xz or lz4 cannot be imported,
// but an error says so.
var ArchiveExtensions = []string{".tar", ".tar.gz", ".tgz", ".tar.zst", ".tzst", ".tar.bz2", ".tbz", ".tar.xz", ".txz", ".tar.lz4"}

// DirImporter imports archives from a directory.
type DirImporter struct {
	// Dir is the directory. It is created if it does not exist.
	Dir string
	// Record is a file that records the imported archives, so that unchanged archives are not read
	// again at the next start.
	Record   string
	Importer Importer
	Logger   *slog.Logger

	// synced is set after the first Sync. That tries failed archives again, because the cause may have been a full disk.
	synced bool
	// skipped are the files that the last Sync has not tried to import.
	skipped map[string]bool
}

// NewDirImporter returns the importer of a node's data directory.
func NewDirImporter(dataDir string, importer Importer, log *slog.Logger) *DirImporter {
	return &DirImporter{Dir: filepath.Join(dataDir, "images"), Record: filepath.Join(dataDir, "imported-images.json"), Importer: importer, Logger: log}
}

// Run imports the new archives in the directory, and then each one that appears, once it is
// complete (closed after writing, or renamed into the directory). It returns when ctx is done or
// the directory cannot be watched. If an archive cannot be imported, Run logs the error and
// continues.
func (d *DirImporter) Run(ctx context.Context) error {
	if err := os.MkdirAll(d.Dir, 0o755); err != nil {
		return fmt.Errorf("create the images directory: %w", err)
	}
	// Watch before the first Sync, so that no archive is missed in between.
	changes, err := dirwatch.New(d.Dir, dirwatch.Written|dirwatch.Linked)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { changes.Close() })
	defer stop()
	defer changes.Close()
	d.log(ctx, d.Sync(ctx))
	for {
		names, err := changes.Next()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if errors.Is(err, dirwatch.ErrGone) {
			d.Logger.Warn("the images directory was removed; to import archives, create it again and restart skiff", "dir", d.Dir)
			<-ctx.Done()
			return ctx.Err()
		}
		if err != nil {
			return fmt.Errorf("watch %s: %w", d.Dir, err)
		}
		if slices.ContainsFunc(names, func(name string) bool { return !isHidden(name) }) {
			d.log(ctx, d.Sync(ctx))
		}
	}
}

// Sync imports every archive in the directory that has changed since its last import, or whose
// images are missing. It returns the joined errors of the archives that failed, each with the
// file's name.
func (d *DirImporter) Sync(ctx context.Context) error {
	entries, err := os.ReadDir(d.Dir)
	if err != nil {
		return fmt.Errorf("read the images directory: %w", err)
	}
	rec := loadRecord(d.Record)
	seen, skipped := record{}, map[string]bool{}
	var errs []error
	for _, e := range entries {
		path := filepath.Join(d.Dir, e.Name())
		if isHidden(e.Name()) {
			continue
		}
		info, err := statArchive(path)
		if err != nil {
			if skipped[e.Name()] = true; !d.skipped[e.Name()] {
				d.Logger.Warn("a file in the images directory was not imported", "file", path, "reason", err)
			}
			continue
		}
		now := fingerprint(info)
		if old, ok := rec[e.Name()]; ok && old.same(now) && d.isDone(ctx, old) {
			seen[e.Name()] = old
			continue
		}
		found, err := d.Importer.ImportPinned(ctx, path)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			now.Broken, now.Error = true, err.Error()
			errs = append(errs, err)
		} else {
			now.Names = found.Names
			d.Logger.Info("imported images", "file", path, "images", now.Names)
			for _, warning := range found.Warnings {
				d.Logger.Warn("an imported image will not be found under some of its names", "file", path, "reason", warning)
			}
		}
		seen[e.Name()] = now
	}
	d.synced, d.skipped = true, skipped
	return errors.Join(append(errs, seen.save(d.Record, rec))...)
}

// isDone reports whether an unchanged archive need not be read again.
func (d *DirImporter) isDone(ctx context.Context, old imported) bool {
	if old.Broken {
		return d.synced
	}
	return d.Importer.HasImages(ctx, old.Names)
}

// log logs each archive's error separately.
func (d *DirImporter) log(ctx context.Context, err error) {
	if err == nil || ctx.Err() != nil {
		return
	}
	var joined interface{ Unwrap() []error }
	if !errors.As(err, &joined) {
		d.Logger.Error("cannot import images", "err", err)
		return
	}
	for _, e := range joined.Unwrap() {
		d.Logger.Error("cannot import images", "err", e)
	}
}

// isHidden reports whether a file is left alone. Tools like rsync write to a hidden file, and rename it when it is complete.
func isHidden(name string) bool { return strings.HasPrefix(name, ".") }

// statArchive follows links. Its error says why a file is not an archive.
func statArchive(path string) (fs.FileInfo, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, errors.New("it is a broken symbolic link, or was just removed")
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, errors.New("it is not a regular file")
	case !slices.ContainsFunc(ArchiveExtensions, func(end string) bool { return strings.HasSuffix(path, end) }):
		return nil, errors.New("its name does not end in .tar, .tar.gz, .tar.zst or .tar.bz2")
	}
	return info, nil
}
