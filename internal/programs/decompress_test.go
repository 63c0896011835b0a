package programs

import (
	"bytes"
	"crypto/sha256"
	"runtime"
	"testing"
	"testing/fstest"

	"github.com/klauspost/compress/zstd"
)

func TestDecompress(t *testing.T) {
	for name, size := range map[string]int{"at once": maxAtOnce, "as a stream": maxAtOnce + 4} {
		t.Run(name, func(t *testing.T) {
			content := bytes.Repeat([]byte("code"), size/4)
			enc, err := zstd.NewWriter(nil, zstd.WithWindowSize(8<<20))
			if err != nil {
				t.Fatal(err)
			}
			src, err := fstest.MapFS{"a": {Data: enc.EncodeAll(content, nil)}}.Open("a")
			if err != nil {
				t.Fatal(err)
			}
			h := sha256.New()
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			if err := decompress(h, src, int64(size)); err != nil {
				t.Fatal(err)
			}
			runtime.ReadMemStats(&after)
			if want := sha256.Sum256(content); !bytes.Equal(h.Sum(nil), want[:]) {
				t.Error("the content differs")
			}
			if heap := after.TotalAlloc - before.TotalAlloc; size <= maxAtOnce && heap > 4<<20 {
				t.Errorf("%d bytes were allocated on the heap", heap)
			}
		})
	}
}
