package server

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"testing"
)

func TestAdviseOnDisk(t *testing.T) {
	full := fmt.Errorf("open the store: %w", &fs.PathError{Op: "write", Path: "/srv/skiff/x", Err: syscall.ENOSPC})
	want := "open the store: write /srv/skiff/x: no space left on device: no data is lost, free disk space (`df -h /srv/skiff /run`) and restart"
	if got := adviseOnDisk(full, "/srv/skiff"); got.Error() != want || !errors.Is(got, full) {
		t.Errorf("%v, want %s", got, want)
	}
	for _, other := range []error{nil, errors.New("port in use")} {
		if got := adviseOnDisk(other, "/srv/skiff"); got != other {
			t.Errorf("%v became %v", other, got)
		}
	}
}
