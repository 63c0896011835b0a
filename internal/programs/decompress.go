package programs

import (
	"io"
	"io/fs"
	"os"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"
)

const (
	// maxAtOnce is the size up to which an executable is not much larger than the 8 MiB window
	// that it would need as a stream. This covers all that a node extracts when it starts.
	maxAtOnce = 12 << 20
	// slack is room after the output, without which the decoder uses slower code for the last block.
	slack = 256 << 10
)

// decompress writes the contents of src, which are size bytes, to w.
//
// The decoder allocates a stream's window on Go's heap. There it makes the collector leave as much
// room again while the rest of the process starts, and the runtime may never return some of its
// pages. So small executables are decompressed at once, into memory of their own.
func decompress(w io.Writer, src fs.File, size int64) error {
	// Use small buffers: this runs only once, and some boxes have little memory.
	dec, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecodeAllCapLimit(true))
	if err != nil {
		return err
	}
	defer dec.Close()
	if size <= maxAtOnce {
		return decompressAtOnce(dec, w, src, size)
	}
	if err := dec.Reset(src); err != nil {
		return err
	}
	_, err = io.Copy(w, dec)
	return err
}

func decompressAtOnce(dec *zstd.Decoder, w io.Writer, src fs.File, size int64) error {
	info, err := src.Stat()
	if err != nil {
		return err
	}
	mem, err := unix.Mmap(-1, 0, int(info.Size()+size+slack), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return os.NewSyscallError("mmap", err)
	}
	defer func() { _ = unix.Munmap(mem) }() // fails only for memory that is not mapped
	in, out := mem[:info.Size()], mem[info.Size():]
	if _, err := io.ReadFull(src, in); err != nil {
		return err
	}
	if out, err = dec.DecodeAll(in, out[:0]); err != nil {
		return err
	}
	_, err = w.Write(out)
	return err
}
