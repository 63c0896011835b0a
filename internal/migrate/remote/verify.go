package remote

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"

	"skiff/internal/files/podfile"
)

// verify compares the files in a directory with what sha256sum has printed for the source's. The directory has this
// number of regular files.
func verify(sums io.Reader, dir string, files int64) error {
	// GNU's sha256sum escapes line breaks in names, and then begins the line with a backslash. BusyBox's prints them.
	begins := regexp.MustCompile(`^\\?[0-9a-f]{64} [ *]\./`)
	lines, record, seen := bufio.NewReaderSize(sums, 4*unix.PathMax), "", int64(0)
	for {
		line, err := lines.ReadSlice('\n')
		ended := errors.Is(err, io.EOF) && len(line) == 0
		switch starts := begins.Match(line); {
		case err != nil && !ended:
			return fmt.Errorf("read the checksums: %w", err)
		case !ended && !starts && (record == "" || len(record) > unix.PathMax):
			return fmt.Errorf("%.100q is not a checksum", line)
		case (ended || starts) && record != "":
			if seen++; seen > files {
				return errors.New("the source has more files than the copy")
			}
			if err := verifyFile(dir, strings.TrimSuffix(record, "\n")); err != nil {
				return err
			}
			record = ""
		}
		if ended && seen != files {
			return fmt.Errorf("the source has %d files, and the copy %d", seen, files)
		} else if ended {
			return nil
		}
		record += string(line)
	}
}

func verifyFile(dir, record string) error {
	record, escaped := strings.CutPrefix(record, `\`)
	want, name := record[:64], record[68:]
	if escaped {
		name = strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\r`, "\r").Replace(name)
	}
	f, err := podfile.OpenBelow(dir, name)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("the copy lacks %q", name)
	} else if err != nil {
		return err
	}
	defer f.Close()
	hash := sha256.New()
	if _, err := io.Copy(hash, f); err != nil {
		return err
	}
	if hex.EncodeToString(hash.Sum(nil)) != want {
		return fmt.Errorf("the copy of %q differs: does something else write to the volume?", name)
	}
	return nil
}
