package estimate

import (
	"sheaf/internal/core/split/stream"
	"sheaf/tunnel"
)

// bareHeaders is the size of an IPv4 and a TCP header without options. icmpHeaders is what an ICMP error
// adds to the IPv4 packet that it quotes.
const bareHeaders, icmpHeaders = 40, 28

// FailedLocally counts a local client's SYN and its answer, which the gateway has given without asking
// the peer. It returns what it has added.
func (t *Tally) FailedLocally(outcome stream.Outcome, ipv6 bool) Volume {
	var extra, answer int
	if ipv6 {
		extra = IPv6Extra
	}
	syn := TCPHeaders + synOptions + extra
	switch outcome {
	case stream.Refused:
		answer = bareHeaders + extra
	case stream.Unreachable:
		answer = icmpHeaders + extra + syn
	}
	v := toward(tunnel.Sent, syn, answer)
	t.own.Add(v)
	return v
}
