package lanecore

import (
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// Classify puts pub-sub traffic and ICMP on the messages lane, and everything else on the bulk lane.
// It uses only fields that all packets of a flow share, so that a flow is never reordered.
//
// Fragments and malformed packets are the exception. Their ports are not always known, so they all
// take the bulk lane, where whole packets of the same flow may overtake them.
func Classify(h *ip.Header, isBroker func(port uint16) bool) tunnel.Class {
	if h.Fragment.Part() {
		return tunnel.ClassBulk
	}

	switch h.Proto {
	case ip.ICMP, ip.ICMPv6:
		return tunnel.ClassMessages
	case ip.TCP, ip.UDP:
		if src, dst := h.Ports(); isBroker(src) || isBroker(dst) {
			return tunnel.ClassMessages
		}
	}
	return tunnel.ClassBulk
}
