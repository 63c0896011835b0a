package connlimit

import "encoding/binary"

const (
	// streamSize is the memory of a request of HTTP/2: a goroutine, buffers and a usual head.
	streamSize = 24 << 10
	// blockGrowth is how much larger than its encoding a block of HPACK can be in memory: each byte can be a field.
	blockGrowth = 64
	// frameSize is the memory of a frame that waits to be sent.
	frameSize = 128
	// maxWaitingFrames is the number of those at which net/http closes a connection.
	maxWaitingFrames = 10_000
)

// The types and flags of frames (RFC 9113, section 6).
const (
	frameData         = 0
	frameHeaders      = 1
	frameReset        = 3
	frameWindowUpdate = 8
	frameContinuation = 9

	flagEndStream  = 1
	flagEndHeaders = 4
)

// http2Conn estimates what a server of HTTP/2 holds for a client from the frames between them.
type http2Conn struct {
	in, out frameScanner
	maxHead int
	// streams have a request whose response has not been sent completely. Which IDs are valid is the server's business: it
	// resets the others, or closes the connection.
	streams map[uint32]struct{}
	// block is the length of the unfinished block of headers.
	block int
	// ending is set while the last frame of that block arrives.
	ending bool
	// unread is the length of the bodies that the server has not made room for again.
	unread int
	// opened is set after the server's first WINDOW_UPDATE, which only sets the size of the window.
	opened bool
	// waiting is the number of frames that have arrived while the client did not read, and may each need an answer.
	waiting int
	writing bool
}

func newHTTP2Conn(maxHead int) *http2Conn {
	return &http2Conn{maxHead: maxHead, streams: map[uint32]struct{}{}}
}

// size returns the estimate, in bytes.
func (c *http2Conn) size() int {
	return len(c.streams)*streamSize + min(c.block*blockGrowth, 3*c.maxHead) + c.unread + c.waiting*frameSize
}

func (c *http2Conn) received(p []byte) {
	c.in.scan(p, func(f frame) {
		c.endBlock()
		_, open := c.streams[f.stream]
		switch f.kind {
		case frameData:
			c.unread += f.length
		case frameReset:
			delete(c.streams, f.stream)
		case frameHeaders, frameContinuation:
			c.block, c.ending = min(c.block+f.length, c.maxHead), f.flags&flagEndHeaders != 0
			c.streams[f.stream] = struct{}{}
		}
		if c.writing && !(open && f.kind == frameData) {
			c.waiting = min(c.waiting+1, maxWaitingFrames)
		}
	})
	if c.in.skip == 0 {
		c.endBlock()
	}
}

// endBlock is called when a frame has arrived completely.
func (c *http2Conn) endBlock() {
	if c.ending {
		c.block, c.ending = 0, false
	}
}

func (c *http2Conn) sent(p []byte) {
	c.writing = false
	c.out.scan(p, func(f frame) {
		c.waiting = max(0, c.waiting-1)
		switch {
		case f.kind == frameWindowUpdate && f.stream == 0:
			if c.opened {
				c.unread = max(0, c.unread-f.increment)
			}
			c.opened = true
		case f.kind == frameReset, f.kind <= frameHeaders && f.flags&flagEndStream != 0:
			delete(c.streams, f.stream)
		}
	})
}

// frame is the header of a frame, with the payload of a WINDOW_UPDATE.
type frame struct {
	kind, flags       byte
	stream            uint32
	length, increment int
}

// frameScanner finds the frames in a stream of bytes.
type frameScanner struct {
	// head has the first have bytes of the current frame, and skip is the length of its rest.
	head       [13]byte
	have, skip int
}

// scan calls f for each frame whose header, or increment, ends in p.
func (s *frameScanner) scan(p []byte, f func(frame)) {
	const headerLength = 9
	for len(p) > 0 {
		if s.skip > 0 {
			n := min(s.skip, len(p))
			s.skip, p = s.skip-n, p[n:]
			continue
		}
		s.head[s.have], s.have, p = p[0], s.have+1, p[1:]
		if s.have < headerLength {
			continue
		}
		length, kind := int(binary.BigEndian.Uint32(s.head[:])>>8), s.head[3]
		if kind == frameWindowUpdate && length == 4 && s.have < len(s.head) {
			continue
		}
		const mask = 1<<31 - 1
		f(frame{kind, s.head[4], binary.BigEndian.Uint32(s.head[5:]) & mask, length, int(binary.BigEndian.Uint32(s.head[9:]) & mask)})
		s.have, s.skip = 0, length+headerLength-s.have
	}
}
