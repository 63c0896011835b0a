package fsm

import (
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/s2"
)

// noteChunk is the type of the s2 chunk with a note. Readers that do not ask for it skip it, as earlier versions do.
const noteChunk = 0x80

// WriteNote writes data that goes with a state, but is not part of it. The state must follow.
func WriteNote(w io.Writer, note []byte) error {
	out := newWriter(w)
	return errors.Join(out.AddSkippableBlock(noteChunk, note), out.Close())
}

// ReadNote returns the note before a written state, nil if there is none.
func ReadNote(r io.Reader) (note []byte, err error) {
	in := s2.NewReader(r, s2.ReaderSkippableCB(noteChunk, func(chunk io.Reader) (err error) {
		note, err = io.ReadAll(chunk)
		return err
	}))
	if _, err := in.ReadByte(); err != nil {
		return nil, fmt.Errorf("%w: %w", errBadSnapshot, err)
	}
	return note, nil
}
