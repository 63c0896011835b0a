package cluster

import (
	"strings"

	"github.com/hashicorp/raft"
)

// Raft refuses a configuration in which two servers have the same address, and changes one server at a time. So a
// server could not record an address that DHCP has taken from another one, and two could never swap theirs. Such an
// address is recorded with a mark, host:port#name, which only raft sees.
const mark = "#"

// markIfTaken returns the address under which raft can record a server.
func (s *Store) markIfTaken(id raft.ServerID, address raft.ServerAddress) raft.ServerAddress {
	for _, other := range s.servers() {
		if other.ID != id && other.Address == address {
			return address + mark + raft.ServerAddress(id)
		}
	}
	return address
}

func withoutMark(recorded raft.ServerAddress) raft.ServerAddress {
	address, _, _ := strings.Cut(string(recorded), mark)
	return raft.ServerAddress(address)
}

func withoutMarks(recorded raft.Configuration) raft.Configuration {
	c := recorded.Clone()
	for i := range c.Servers {
		c.Servers[i].Address = withoutMark(c.Servers[i].Address)
	}
	return c
}
