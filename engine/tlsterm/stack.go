package tlsterm

import (
	"net/netip"

	"sheaf/engine/packet/layer4"
	"sheaf/netstack"
	"sheaf/parsers/ip"
)

// Stack terminates TLS in TUN mode. It receives the packets for the servers and upstreams instead of the
// TUN interface, and the gateway reads its replies like those of any other port.
//
// Fragments are left to the TUN interface, because only the first one has ports. TCP sets the
// Don't Fragment bit, so it does not normally produce any.
type Stack struct {
	*netstack.Stack
	servers map[netip.AddrPort]bool
}

// NewStack returns a stack for the given servers. The MTU is that of the TUN interface.
func NewStack(cfg netstack.TerminateConfig, stack netstack.StackConfig) (*Stack, error) {
	if stack.MTU > 0 {
		stack.MTU = max(stack.MTU, minStackMTU)
	}
	inner, err := netstack.NewStack(stack)
	if err != nil {
		return nil, err
	}
	s := &Stack{Stack: inner, servers: make(map[netip.AddrPort]bool)}
	for server := range cfg.TLS {
		s.servers[server] = true
	}
	for server := range cfg.Upstreams {
		s.servers[server] = true
	}
	seen := make(map[netip.Addr]bool)
	for server := range s.servers {
		if addr := server.Addr(); !seen[addr] {
			seen[addr] = true
			cfg.Prefixes = append(cfg.Prefixes, netip.PrefixFrom(addr, addr.BitLen()))
		}
	}
	if _, err := inner.Terminate(cfg); err != nil {
		_ = inner.Close()
		return nil, err
	}
	return s, nil
}

// minStackMTU is the minimum for IPv6 (RFC 8200 section 5). A smaller MTU on the TUN interface does no
// harm, because segments respect the client's MSS.
const minStackMTU = 1280

// Divert consumes the packets that are for the TLS servers. It returns the others in order, reusing
// the slice. The packets are borrowed until it returns.
func (s *Stack) Divert(packets [][]byte) [][]byte {
	others := packets[:0]
	for i, p := range packets {
		if s.Accepts(p) {
			s.Input(packets[i : i+1])
		} else {
			others = append(others, p)
		}
	}
	return others
}

// Accepts reports whether a packet is TCP to one of the servers, or an ICMP error about TCP from one.
func (s *Stack) Accepts(packet []byte) bool {
	var h ip.Header
	if h.Parse(packet) != nil {
		return false
	}
	_, server, ok := layer4.ConnectionOf(&h)
	return ok && s.servers[server]
}
