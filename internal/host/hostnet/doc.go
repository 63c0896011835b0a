// Package hostnet handles the network of the box itself: its address, which may change at any time
// or be missing at boot; its networks, which the cluster's ranges must not overlap; and the remains
// of other skiff instances.
//
//	s := hostnet.Selector{Ranges: pods}
//	ips, err := s.Find()          // now
//	err = s.Watch(ctx, changed)   // from now on
//	err = hostnet.CheckRanges(map[string][]netip.Prefix{"cluster-cidr": pods})
package hostnet
