package replay

import (
	"bytes"
	"fmt"
	"net/netip"
	"strconv"

	"sheaf/parsers"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// An Endpoint is the address of a broker. Port 0 matches any port.
type Endpoint struct {
	Addr netip.Addr
	Port uint16
}

// ParseEndpoint parses ADDR or ADDR:PORT. An IPv6 address needs brackets if a port follows.
func ParseEndpoint(s string) (Endpoint, error) {
	addr, err := netip.ParseAddr(s)
	port := uint16(0)
	if err != nil {
		ap, perr := netip.ParseAddrPort(s)
		addr = ap.Addr()
		port = ap.Port()
		if err = perr; err == nil && port == 0 {
			err = strconv.ErrRange
		}
	}
	if err != nil || addr.Zone() != "" {
		return Endpoint{},
			fmt.Errorf("bad broker address %q: expected ADDR or ADDR:PORT, for example 10.2.0.10:1883 or [fd00::10]:1883", s)
	}
	return Endpoint{Addr: addr.Unmap(), Port: port}, nil
}

// String returns the text form, which ParseEndpoint parses.
func (e Endpoint) String() string {
	if e.Port == 0 {
		return e.Addr.String()
	}
	return netip.AddrPortFrom(e.Addr, e.Port).String()
}

// is reports whether an address and port are the broker's.
func (e Endpoint) is(addr netip.Addr, port uint16) bool {
	return addr == e.Addr && (e.Port == 0 || e.Port == port)
}

// sides decides the direction of each packet, by finding out which end of its conversation is the
// client.
type sides struct {
	known    map[uint16]bool // known has the usual ports of brokers.
	broker   Endpoint
	met      bool // met is set once the broker has appeared in a packet.
	flows    map[parsers.FlowKey]*flow
	servers  map[netip.AddrPort]bool          // servers has the broker's end of each TCP flow.
	hosts    map[parsers.FlowKey]Direction    // hosts is keyed by addresses alone, for flows without ports.
	senders  map[netip.Addr]Direction         // senders has the direction in which each host was first seen to send.
	unknown  map[service]uint64               // unknown counts the bytes of forgotten, unrecognised conversations.
	classify func(*flow, []byte) tunnel.Class // classify returns the lane for a first packet.
	guests   *guests                          // guests is nil without Config.Names.

	beforeServersChange func()
}

// A service is the port at the broker's end of a conversation.
type service struct {
	proto uint8
	port  uint16
}

// A conversation is a flow together with its reverse.
type conversation struct {
	service    service
	class      tunnel.Class // class is its lane.
	bytes      uint64       // bytes is the size of its IP packets that settle has not yet counted.
	recognised bool         // recognised is set once a parser has recognised either flow.
	guests     []int        // guests has the indexes of the guests at its ends.
	exchange   exchange
}

// A flow holds the state of one direction of a conversation.
type flow struct {
	key         parsers.FlowKey
	dir         Direction
	first, last int // These are the indexes of its sentLog entries plus one, or 0.
	of          *conversation
	bridged     *bridgeFlow // bridged is nil until the bridge model sees the flow.
}

// client returns the address at the clients' end of the flow.
func (f *flow) client() netip.Addr {
	if f.dir == Down {
		return f.key.DstAddr()
	}
	return f.key.SrcAddr()
}

// maxFlows is the default of Config.MaxFlows.
const maxFlows = 1 << 20

func newSides(reg *parsers.Registry, broker Endpoint, classify func(*flow, []byte) tunnel.Class) *sides {
	s := &sides{known: make(map[uint16]bool), broker: broker, classify: classify, unknown: make(map[service]uint64)}
	s.beforeServersChange = func() {}
	for _, p := range reg.ServerPorts() {
		s.known[p] = true
	}
	s.forget()
	return s
}

func (s *sides) forget() {
	s.beforeServersChange()
	s.settle()
	s.flows = make(map[parsers.FlowKey]*flow)
	s.servers = make(map[netip.AddrPort]bool)
	s.hosts = make(map[parsers.FlowKey]Direction)
	s.senders = map[netip.Addr]Direction{s.broker.Addr: Down}
}

// settle adds the bytes of the unrecognised conversations to their services.
func (s *sides) settle() {
	for _, f := range s.flows {
		if c := f.of; !c.recognised && c.bytes > 0 {
			s.unknown[c.service] += c.bytes
			c.bytes = 0
		}
	}
}

// flow returns the flow of a packet.
func (s *sides) flow(packet []byte) *flow {
	key := flowOf(packet)
	f := s.flows[key]
	if f == nil {
		f = s.meet(packet, key)
	}
	f.of.bytes += uint64(len(packet))
	return f
}

// meet creates the state of a new flow and of its reverse.
func (s *sides) meet(packet []byte, key parsers.FlowKey) *flow {
	reverse := key.Reverse()
	dir, sure := s.judge(packet, key)
	if sure {
		s.place(key, dir)
	} else if d, ok := s.hosts[hostsOf(key)]; ok {
		dir = d
	}
	server := netip.AddrPortFrom(key.DstAddr(), key.DstPort)
	if dir == Down {
		server = netip.AddrPortFrom(key.SrcAddr(), key.SrcPort)
	}
	if key.Proto == ip.TCP && !s.servers[server] {
		s.beforeServersChange()
		s.servers[server] = true
	}
	c := &conversation{service: service{key.Proto, server.Port()}, guests: s.guests.of(&key)}
	f := &flow{key: key, dir: dir, of: c}
	c.class = s.classify(f, packet)
	s.flows[key] = f
	if reverse != key { // The two are equal if a host talks to itself.
		s.flows[reverse] = &flow{key: reverse, dir: 1 - dir, of: c}
	}
	return f
}

// hostsOf returns the key of a flow in sides.hosts.
func hostsOf(key parsers.FlowKey) parsers.FlowKey {
	return parsers.FlowKey{Src: key.Src, Dst: key.Dst, Version: key.Version}
}

// place records at which ends of the link a flow's hosts are. Both ends can send to a group.
func (s *sides) place(key parsers.FlowKey, dir Direction) {
	hosts := hostsOf(key)
	s.hosts[hosts] = dir
	s.hosts[hosts.Reverse()] = 1 - dir
	if !key.DstAddr().IsGlobalUnicast() {
		return
	}
	if _, ok := s.senders[key.SrcAddr()]; !ok {
		s.senders[key.SrcAddr()] = dir
	}
	if _, ok := s.senders[key.DstAddr()]; !ok {
		s.senders[key.DstAddr()] = 1 - dir
	}
}

// byHosts returns the direction of a UDP flow if earlier flows show where its hosts are. Peers such as those of DDS
// each send from a port of their own to the other's fixed port, so by their ports both would be clients.
func (s *sides) byHosts(key parsers.FlowKey) (dir Direction, ok bool) {
	const firstUserPort = 1024 // RFC 6335 section 6
	if key.Proto != ip.UDP || key.Src == key.Dst {
		return Up, false
	}
	if dir, ok := s.hosts[hostsOf(key)]; ok && !key.DstAddr().IsMulticast() {
		return dir, true
	}
	// A host at either end may use a service such as DNS.
	if hasServer := min(key.SrcPort, key.DstPort) < firstUserPort ||
		s.known[key.SrcPort] != s.known[key.DstPort]; hasServer {
		return Up, false
	}
	if dir, ok := s.senders[key.SrcAddr()]; ok {
		return dir, true
	}
	dir, ok = s.senders[key.DstAddr()]
	return 1 - dir, ok
}

// judge returns the direction of a new flow, and whether there is evidence for it.
func (s *sides) judge(packet []byte, key parsers.FlowKey) (dir Direction, sure bool) {
	if s.broker.Addr.IsValid() {
		switch {
		case s.broker.is(key.DstAddr(), key.DstPort):
			s.met = true
			return Up, true
		case s.broker.is(key.SrcAddr(), key.SrcPort):
			s.met = true
			return Down, true
		}
	}
	if dir, ok := s.byHosts(key); ok {
		return dir, true
	}
	if d, s := s.known[key.DstPort], s.known[key.SrcPort]; d != s {
		if d {
			return Up, true
		}
		return Down, true
	}
	switch segment := tcpOf(packet); {
	case len(segment) == 0:
	case segment[13]&flagsSYN == parsers.FlagSYN: // A SYN comes from the client.
		return Up, true
	case segment[13]&flagsSYN == flagsSYN:
		return Down, true
	}
	switch { // The lower port is probably the server's.
	case key.DstPort < key.SrcPort:
		return Up, true
	case key.DstPort > key.SrcPort:
		return Down, true
	case bytes.Compare(key.Src[:], key.Dst[:]) < 0:
		return Up, false
	}
	return Down, false
}

const (
	flagsSYN = 0x12 // flagsSYN has the flags SYN and ACK.

	minTCP = 20
)

// tcpOf returns the TCP segment in a packet, or nil if there is no complete one.
func tcpOf(p []byte) []byte {
	var h ip.Header
	isTCP := h.ParseShallow(p) == nil && h.Proto == ip.TCP
	if !isTCP || h.Fragment != ip.Whole || len(h.Payload()) < minTCP {
		return nil
	}
	return h.Payload()
}

// flowOf returns the key of a packet's flow. Packets that the codec must keep in order get the same
// key. The key of a fragment has no ports, and that of a malformed packet has only the fields that
// could be read.
func flowOf(p []byte) parsers.FlowKey {
	var h ip.Header
	_ = h.ParseShallow(p)
	return parsers.KeyOf(&h)
}
