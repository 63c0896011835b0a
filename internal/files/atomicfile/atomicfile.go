// Package atomicfile replaces small files atomically: a reader, or the next start after a crash,
// sees either the old content or the new.
//
// Write survives a crash of the process. WriteSync also survives a power cut, at the cost of two
// disk flushes.
package atomicfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// Write replaces the content of path with data, using a temporary file in the same directory whose
// name begins with a dot.
func Write(path string, data []byte, mode fs.FileMode) error {
	return replace(path, mode, content(data), func(*os.File) error { return nil })
}

// WriteSync is like Write, but also survives a power cut once it has returned.
func WriteSync(path string, data []byte, mode fs.FileMode) error {
	return WriteStream(path, mode, content(data))
}

// WriteStream is like WriteSync, for content that write produces.
func WriteStream(path string, mode fs.FileMode, write func(io.Writer) error) error {
	if err := replace(path, mode, write, (*os.File).Sync); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

func content(data []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	}
}

func replace(path string, mode fs.FileMode, write func(io.Writer) error, flush func(*os.File) error) error {
	tmp, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if err := fill(tmp, mode, write, flush); err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", path, err), os.Remove(tmp.Name()))
	}
	if err := os.Rename(tmp.Name(), path); err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", path, err), os.Remove(tmp.Name()))
	}
	return nil
}

func fill(f *os.File, mode fs.FileMode, write func(io.Writer) error, flush func(*os.File) error) error {
	err := write(f)
	if err == nil {
		err = f.Chmod(mode)
	}
	if err == nil {
		err = flush(f)
	}
	return errors.Join(err, f.Close())
}

// OverwriteIfFull is the last resort for a small JSON file that a start has to change. If failed, the result of writing it,
// says that the disk is full, the file is overwritten in the block that it has, padded with spaces. That is not atomic.
// Otherwise, and if that fails too, failed is returned.
func OverwriteIfFull(failed error, path string, data []byte) error {
	if !errors.Is(failed, syscall.ENOSPC) && !errors.Is(failed, syscall.EDQUOT) {
		return failed
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_SYNC, 0)
	if err != nil {
		return failed
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return failed
	}
	// It grows first, so that a lack of space leaves valid JSON.
	if _, err := f.Write(bytes.Repeat([]byte{' '}, max(len(data)-int(size), 0))); err != nil {
		return failed
	}
	if _, err := f.WriteAt(slices.Concat(data, bytes.Repeat([]byte{' '}, max(int(size)-len(data), 0))), 0); err != nil {
		return failed
	}
	return nil
}

// Remove removes a file or an empty directory, if it exists.
func Remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// WriteJSON is like WriteSync, for a line of JSON that only the owner can read.
func WriteJSON(path string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return WriteSync(path, append(data, '\n'), 0o600)
}

// ReadJSON decodes a file into value. It leaves value unchanged if the file does not exist.
func ReadJSON(path string, value any) error {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(data, value)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// SyncDir makes added and removed names in dir durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	if err := errors.Join(d.Sync(), d.Close()); err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	return nil
}
