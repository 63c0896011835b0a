package tunnelproto

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// maxUnsent limits the data that waits in the kernel to be sent. The data of a large stream delays
// everything that others send later. Without a limit, that may be megabytes, which take many
// seconds on a slow line.
const maxUnsent = 64 << 10

// limitUnsent sets the limit for a TCP connection. It ignores errors, because the limit only
// improves fairness.
func limitUnsent(conn net.Conn) {
	tcp, ok := UnderlyingConn(conn).(syscall.Conn)
	if !ok {
		return
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsent)
	})
}
