package fsm

import (
	"bytes"
	"testing"

	"github.com/klauspost/compress/s2"
)

// FuzzSnapshot checks that reading any unpacked content ends, with an error or with all items, and
// does not use more memory than there is data.
func FuzzSnapshot(f *testing.F) {
	f.Add([]byte("SKFS\x01\x01c\x05\x01\x01a\x02\x01v\x00\x01"))
	f.Add([]byte("SKFS\x01\x01c\x05\x00\x00"))
	f.Add([]byte("SKFS\x01\xff\xff\xff\xff\x03"))
	f.Fuzz(func(t *testing.T, plain []byte) {
		var packed bytes.Buffer
		w := s2.NewWriter(&packed, s2.WriterConcurrency(1))
		if _, err := w.Write(plain); err != nil {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		r, err := newReader(&packed)
		if err != nil {
			return
		}
		count, read := uint64(0), 0
		for {
			item, ok, err := r.next(count)
			if err != nil || !ok {
				break
			}
			count++
			read += len(item.Key) + len(item.Value)
		}
		if read > len(plain) {
			t.Errorf("%d bytes were read of %d", read, len(plain))
		}
	})
}
