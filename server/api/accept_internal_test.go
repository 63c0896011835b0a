package api

import (
	"testing"

	"skiff/internal/network/connlimit"
)

// TestMaxClientConns checks that clients without a certificate cannot use all files that the process
// can open.
func TestMaxClientConns(t *testing.T) {
	for _, tt := range []struct {
		name      string
		memory    int64
		openFiles uint64
		want      int
	}{
		{"little memory", 100 * connlimit.ConnSize, 1 << 20, 100},
		{"few files", 100_000 * connlimit.ConnSize, 3072, 1024},
		{"no limit", 100 * connlimit.ConnSize, 1<<64 - 1, 100},
	} {
		if got := maxClientConns(tt.memory, tt.openFiles); got != tt.want {
			t.Errorf("%s: %d, want %d", tt.name, got, tt.want)
		}
	}
}
