package check

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"skiff/internal/files/datadir"
	"skiff/internal/host/distribution"
)

// ports checks that skiff can listen on its ports.
func (b Box) ports(ctx context.Context) Result {
	var free []string
	for _, p := range b.Ports {
		if err := listen(ctx, p.At); err != nil {
			return b.portInUse(p, err)
		}
		free = append(free, strconv.Itoa(int(p.At.Port())))
	}
	if b.DNS {
		// An unused address can be bound unless a process listens on all addresses.
		if err := listen(ctx, netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 77}), 53)); err != nil && !errors.Is(err, fs.ErrPermission) {
			return warn("53 is in use on all addresses"+usedBy(tcp, 53), "pods cannot resolve names: have that DNS server listen only on specific addresses (dnsmasq: bind-interfaces), or run the server with --disable dns")
		}
		free = append(free, "53")
	}
	return ok("%s are free", strings.Join(free, ", "))
}

func listen(ctx context.Context, at netip.AddrPort) error {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", at.String())
	if err != nil {
		return err
	}
	return l.Close()
}

func (b Box) portInUse(p Port, err error) Result {
	port := p.At.Port()
	if owner, ownerErr := datadir.OwnerOf(b.DataDir); ownerErr == nil && owner != nil {
		return ok("%d is used by this data directory's skiff, %s", port, owner)
	}
	if by := usedBy(tcp, port); by != "" {
		return fail(fmt.Sprintf("%d is in use%s", port, by), howToFree("stop that process, or "+p.Or))
	}
	return fail(fmt.Sprintf("%d: %v", port, err), "stop the process that listens there (ss -tlnp), or "+p.Or)
}

// howToFree returns the advice for a port that is in use. Next to another cluster's node, another port would not help.
func howToFree(usual string) string {
	if running, _ := distribution.Running(distribution.Network); running != nil {
		return running.Of.Name + " runs on this box: deal with that first, and check again"
	}
	return usual
}

// protocol is a transport protocol.
type protocol struct {
	name string
	// listening is the state of listening sockets in /proc/net.
	listening string
}

var (
	tcp = protocol{"tcp", "0A"}
	udp = protocol{"udp", "07"}
)

// usedBy returns the process that listens on a port, such as " by nginx (process 12)", or "" if it
// is not visible.
func usedBy(p protocol, port uint16) string {
	sockets := p.listeners(port)
	links, _ := filepath.Glob("/proc/[0-9]*/fd/*") // cannot fail
	for _, link := range links {
		target, err := os.Readlink(link)
		if err != nil || !sockets[target] {
			continue
		}
		pid := strings.Split(link, "/")[2]
		name, err := os.ReadFile("/proc/" + pid + "/comm")
		if err != nil {
			continue
		}
		return fmt.Sprintf(" by %s (process %s)", strings.TrimSpace(string(name)), pid)
	}
	return ""
}

// listeners returns the sockets that listen on a port, by their names in /proc/PID/fd. The fields
// in the kernel's list are: number, local address, remote address, state, five more, inode. It
// reads this thread's list, because an earlier check may have left the main thread in another
// network namespace.
func (p protocol) listeners(port uint16) map[string]bool {
	sockets := map[string]bool{}
	for _, version := range []string{"", "6"} {
		f, err := os.Open("/proc/thread-self/net/" + p.name + version)
		if err != nil {
			continue
		}
		for lines := bufio.NewScanner(f); lines.Scan(); {
			fields := strings.Fields(lines.Text())
			if len(fields) > 9 && fields[3] == p.listening && strings.HasSuffix(fields[1], fmt.Sprintf(":%04X", port)) {
				sockets["socket:["+fields[9]+"]"] = true
			}
		}
		f.Close()
	}
	return sockets
}
