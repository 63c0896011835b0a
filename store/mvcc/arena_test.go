package mvcc

import (
	"bytes"
	"testing"
)

// TestArenaUsesBuffer checks that values go to the caller's buffer while they fit, and that none overwrites another.
func TestArenaUsesBuffer(t *testing.T) {
	buffer := make([]byte, arenaChunk)
	a := arena{buf: buffer[:0]}
	var want, got [][]byte
	for i, size := range []int{10, arenaChunk / 2, arenaChunk, 100, arenaChunk / 4, arenaChunk / 4, 1} {
		want = append(want, bytes.Repeat([]byte{byte(i + 1)}, size))
		got = append(got, a.value(Borrowed{Stored: want[i]}))
		_ = append(got[i], 0xff)
	}
	for i, inBuffer := range []bool{true, true, false, true, true, false, false} {
		if !bytes.Equal(got[i], want[i]) || bytes.Contains(buffer, want[i]) != inBuffer {
			t.Errorf("value %d is damaged, or in the wrong place", i)
		}
	}
}
