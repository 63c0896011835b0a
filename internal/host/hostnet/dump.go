package hostnet

import (
	"errors"

	"github.com/vishvananda/netlink"
)

// attempts is enough for a box on which dozens of pods start at the same time, because a list takes
// less than a millisecond.
const attempts = 50

// Dump calls list, which reads links, addresses or routes from the kernel, until the result is
// consistent. The kernel marks lists during which something has changed (NLM_F_DUMP_INTR), which is
// common while pods start and stop.
//
//	links, err := hostnet.Dump(netlink.LinkList)
func Dump[T any](list func() ([]T, error)) (found []T, err error) {
	for range attempts {
		if found, err = list(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return found, err
}
