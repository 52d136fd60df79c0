package vm

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/packet/layer4"
	"sheaf/parsers/ip"
)

// hostAccess knows the addresses and ports that count as the host, which vm.host opens to the guests.
type hostAccess struct {
	// isOwn recognises the addresses of the host's interfaces.
	isOwn func(netip.Addr) bool
	// relayed has the TCP servers of [[tls]] and [[upstream]]. Their addresses may have other ports in a LAN.
	relayed []netip.AddrPort

	// hasTUN is false in userspace mode, in which the gateway can deliver only the packets for stackPrefixes.
	hasTUN        bool
	stackPrefixes []netip.Prefix
	// mapped has the servers that [terminate] redirects.
	mapped []netip.AddrPort
}

func newHostAccess(cfg *config.Config, host Host) hostAccess {
	a := hostAccess{isOwn: host.IsOwn, relayed: host.Relayed, hasTUN: cfg.TUN != nil}
	if host.Stack == nil {
		return a
	}

	a.stackPrefixes = config.List(cfg.Address)
	if t := cfg.Terminate; t != nil {
		a.stackPrefixes = append(a.stackPrefixes, config.List(t.Prefixes)...)
		overTCP, overVsock, _ := config.TerminateTargets(t) // The stack reports this error when it starts.
		a.mapped = slices.AppendSeq(slices.Collect(maps.Keys(overTCP)), maps.Keys(overVsock))
	}
	return a
}

// canDeliver reports whether the host or the gateway's stack takes the packets for an address.
func (a *hostAccess) canDeliver(dst netip.Addr) bool {
	return a.hasTUN || slices.ContainsFunc(a.stackPrefixes, func(p netip.Prefix) bool { return p.Contains(dst) })
}

// isToHost reports whether a packet is for the host itself, or for a single server that the gateway stands for.
// A subnet of [terminate] is a way into a LAN, like the host's forwarding.
func (a *hostAccess) isToHost(h *ip.Header) bool {
	dst := h.Dst()
	if a.isOwn(dst) || slices.Contains(a.stackPrefixes, netip.PrefixFrom(dst, dst.BitLen())) {
		return true
	}

	_, port := h.Ports()
	_, server, _ := layer4.ConnectionOf(h)
	return slices.Contains(a.relayed, server) || slices.Contains(a.mapped, cmp.Or(server, netip.AddrPortFrom(dst, port)))
}

// isFromHost is like isToHost for a packet's source. A userspace stack forwards no packets, so all of its own count.
func (a *hostAccess) isFromHost(h *ip.Header) bool {
	if !a.hasTUN || a.isOwn(h.Src()) {
		return true
	}

	server, _, _ := layer4.ConnectionOf(h)
	return slices.Contains(a.relayed, server)
}
