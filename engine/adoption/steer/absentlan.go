package steer

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine/status/waycount"
	"sheaf/internal/base/cidr"
)

// OutOfReach returns the reason for leaving out a subnet that the site's reach list for a hub does not cover.
//
// A list that has "local" covers a public subnet only while the host is attached to it. If the host no longer leads there,
// the cause is more likely a new prefix than the list.
func (s *Survey) OutOfReach(subnet netip.Prefix, hub string, hasLocal bool) error {
	if !hasLocal || !s.isAbsent(subnet) {
		return fmt.Errorf(`the site's reach setting for %s does not include %v; "sheaf join --refresh" there adds a new LAN`,
			hub, subnet)
	}
	if err := s.renumbered(subnet); err != nil {
		return err
	}
	// The subnet may lie behind the default router.
	return fmt.Errorf("%s, and its reach setting for %s does not list that subnet",
		waycount.AbsentLAN{Subnet: subnet}.Reason(), hub)
}

// isAbsent reports whether a subnet is public, and the host has neither an address nor a route in it.
func (s *Survey) isAbsent(subnet netip.Prefix) bool {
	return cidr.IsPublic(subnet.Addr()) && !slices.ContainsFunc(s.LANs, subnet.Overlaps)
}

// renumbered returns an error if a subnet is absent, and another network seems to have taken its place.
func (s *Survey) renumbered(subnet netip.Prefix) error {
	successors := s.successorsOf(subnet)
	if !s.isAbsent(subnet) || len(successors) == 0 {
		return nil
	}
	absent := waycount.AbsentLAN{Subnet: subnet}
	if len(successors) == 1 {
		absent.Successor = successors[0]
	}
	return errors.New(absent.Reason())
}

// successorsOf returns the host's public networks of a subnet's IP version that the hub does not know. It leaves out those
// that have a router or a peer, because they are uplinks.
func (s *Survey) successorsOf(subnet netip.Prefix) (found []netip.Prefix) {
	for _, lan := range s.LANs {
		isSimilar := lan.Addr().Is4() == subnet.Addr().Is4() && cidr.IsPublic(lan.Addr()) && !lan.IsSingleIP()
		isUplink := slices.ContainsFunc(s.Routers, lan.Contains) ||
			slices.ContainsFunc(s.Endpoints, func(e netip.AddrPort) bool { return lan.Contains(e.Addr()) })
		isKnown := slices.ContainsFunc(slices.Concat(s.Subnets, s.Containers, found), lan.Overlaps)
		if isSimilar && !isUplink && !isKnown && slices.ContainsFunc(s.Addresses, lan.Contains) {
			found = append(found, lan)
		}
	}
	return found
}
