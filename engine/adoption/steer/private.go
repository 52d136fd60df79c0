package steer

import (
	"maps"
	"net/netip"
	"slices"

	"sheaf/engine/adoption/pathrace"
	"sheaf/engine/fleet/refusal"
	"sheaf/internal/base/cidr"
	"sheaf/parsers/tls"
)

// This file keeps unencrypted bytes for a private address off the direct path, where that address can belong to any
// host in the carrier's network.
//
// A race sees each client's first bytes, and lets only TLS pass (access.go). The host cannot tell TLS from other bytes,
// so it blocks the whole server for the subnets that are not steered at the moment, unless all clients use TLS. That
// block stays when the gateway stops. It begins only once a subnet has been steered, so an adoption that the site
// cannot carry out cuts no device off.

// A Blocker makes the host reject the connections from some sources to each server, unless they are steered.
type Blocker interface {
	Block(sources map[netip.AddrPort][]netip.Prefix) error
}

// A Memory keeps the records of the private servers from one run to the next.
type Memory interface {
	Servers() []refusal.Server
	SetServers([]refusal.Server)
}

// Blocks returns what a host must block before its gateway has started. It needs only the servers and subnets of the
// survey, and presumes that all those subnets are steered to a server without a record.
func Blocks(survey Survey, records []refusal.Server) map[netip.AddrPort][]netip.Prefix {
	blocks := map[netip.AddrPort][]netip.Prefix{}
	for _, p := range survey.Servers {
		record, isKnown := findRecord(records, p.Server)
		if !isKnown {
			record.From = survey.subnetsFor(p.Server.Addr())
		}
		if isPrivate(p.Server) && len(record.From) > 0 && !hasOnlyTLS(p, record) {
			blocks[p.Server] = record.From
		}
	}
	return blocks
}

func isPrivate(server netip.AddrPort) bool { return !cidr.IsPublic(server.Addr()) }

func findRecord(records []refusal.Server, server netip.AddrPort) (_ refusal.Server, isKnown bool) {
	if i := slices.IndexFunc(records, func(r refusal.Server) bool { return r.Address == server }); i >= 0 {
		return records[i], true
	}
	return refusal.Server{Address: server}, false
}

// expectedTraffic returns TLS if the hub has a server's certificate, or the server has a well-known port of TLS.
func expectedTraffic(p Plan) pathrace.Traffic {
	if p.TLS || slices.Contains(tls.Protocol().Ports, p.Server.Port()) {
		return pathrace.TrafficTLS
	}
	return 0
}

func recordedTraffic(record refusal.Server) (seen pathrace.Traffic) {
	if record.HasTLS {
		seen |= pathrace.TrafficTLS
	}
	if record.HasUnencrypted {
		seen |= pathrace.TrafficUnencrypted
	}
	return seen
}

func hasOnlyTLS(p Plan, record refusal.Server) bool {
	return expectedTraffic(p)|recordedTraffic(record) == pathrace.TrafficTLS
}

// needsTLS reports whether only TLS may take the direct path to a server, because of its address.
func (s *Site) needsTLS(server netip.AddrPort) bool { return isPrivate(server) && !s.cfg.TrustsUplink }

// isBlocked reports whether the devices would have no path if a server were given back to the host.
// The caller holds mu.
func (s *Site) isBlocked(v *server) bool {
	return s.needsTLS(v.address) && !hasOnlyTLS(v.plan, v.record)
}

// recall returns what an earlier run has recorded about a server.
func (s *Site) recall(server netip.AddrPort) refusal.Server {
	var records []refusal.Server
	if s.cfg.Memory != nil {
		records = s.cfg.Memory.Servers()
	}
	record, _ := findRecord(records, server)
	return record
}

// updateRecord adds the steered subnets and the kinds of connection to a server's record. It removes the subnets that
// the site no longer has. The caller holds mu.
func (s *Site) updateRecord(v *server) {
	isGone := func(p netip.Prefix) bool {
		isListed := slices.ContainsFunc(s.survey.Subnets, p.Overlaps) || slices.Contains(s.survey.Containers, p)
		return !v.plan.isBehindHub || !isListed
	}
	from := slices.DeleteFunc(slices.Concat(v.record.From, v.applied.Sources), isGone)
	slices.SortFunc(from, netip.Prefix.Compare)
	v.record.From = slices.Compact(from)

	if v.races != nil {
		seen := v.races.SeenTraffic()
		v.record.HasTLS = seen&pathrace.TrafficTLS != 0
		v.record.HasUnencrypted = seen&pathrace.TrafficUnencrypted != 0
	}
}

// followBlocks brings the records and the host's blocks up to date. The caller holds mu.
func (s *Site) followBlocks() {
	if !s.isConfigured { // The blocks of the last run must stay until the site knows its servers.
		return
	}

	var records []refusal.Server
	var adopted Survey
	for _, v := range *s.servers.Load() {
		if v.retired != 0 {
			v.record.From = nil
		} else if s.needsTLS(v.address) {
			s.updateRecord(v)
			records = append(records, v.record)
			adopted.Servers = append(adopted.Servers, v.plan)
		}
	}
	if s.cfg.Memory != nil {
		slices.SortFunc(records, func(a, b refusal.Server) int { return a.Address.Compare(b.Address) })
		s.cfg.Memory.SetServers(records)
	}

	blocks := Blocks(adopted, records)
	if s.cfg.Blocker == nil || (s.blocks != nil && maps.EqualFunc(blocks, s.blocks, slices.Equal)) {
		return
	}
	s.blocks = blocks
	if err := s.cfg.Blocker.Block(blocks); err != nil {
		s.cfg.Log.Error("cannot block the direct path to an adopted server's private address", "err", err)
	}
}
