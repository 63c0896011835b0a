package api

import "runtime"

// writeStack is the stack space that a write needs: decoding, admission and validation nest deeply.
const writeStack = 12 << 10

// growStack makes the goroutine's stack large enough for a write. Each request has a new goroutine,
// whose stack would otherwise double several times while it is deep, and each time the runtime has to
// look up and adjust every frame.
//
//go:noinline
func growStack() {
	var frame [writeStack]byte
	runtime.KeepAlive(&frame)
}
