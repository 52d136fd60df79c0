package forecast

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/internal/base/brokeraddr"
	"sheaf/parsers"
	"sheaf/parsers/ip"
	"sheaf/parsers/tls"
	"sheaf/tools/internal/tlsshape"
)

const (
	// maxServers bounds a serverTable, which ignores further servers. Only brokers' ports get its second half.
	maxServers = 1 << 14
	// maxConnections bounds the TLS connections that are followed. At the bound, all are forgotten.
	maxConnections = 1 << 14
	// probedPayloads is how many of a server's payloads are compared with the known protocols.
	probedPayloads = 32
)

// A server is what a capture shows about one service.
type server struct {
	service
	name string // name is as in [Broker].
	// client is its most distant client.
	client netip.Addr
	// bytes counts its packets with data, and leftOut those of all its packets that cross no link.
	bytes, leftOut uint64
	// recognised counts the probed payloads that belong to an unencrypted pub-sub protocol.
	probed, recognised int
	usesTLS            bool
	records            tlsshape.Evidence
}

type connectionKey struct{ client, server netip.AddrPort }

// A connection is a TCP connection with TLS. Its arrays are indexed by tlsshape.End.
type connection struct {
	witness    *tlsshape.Witness // witness is nil once a host has closed the connection.
	next       [2]seqnum.Value
	hasStarted [2]bool
}

// A serverTable finds out which protocol each server of a capture speaks.
type serverTable struct {
	registry    *parsers.Registry
	all         map[service]*server
	connections map[connectionKey]*connection
}

// add takes the next packet. It returns the server, or nil if that has had no data or found no room.
func (t *serverTable) add(at time.Duration, p packet) *server {
	s := t.all[p.server]
	if s == nil {
		hasRoom := len(t.all) < maxServers/2 || (len(t.all) < maxServers && t.registry.IsServerPort(p.server.Port()))
		if !p.hasData() || !hasRoom {
			return nil
		}
		s = &server{service: p.server, client: p.client}
		t.all[p.server] = s
	}
	if p.hasData() {
		s.bytes += uint64(p.size)
	}
	if p.hasData() && p.server.proto == ip.TCP {
		t.probe(s, p.data)
	}
	if s.usesTLS && p.tcp != nil && !p.isTruncated {
		t.followTLS(at, s, p)
	}
	return s
}

// probe looks for TLS and the known protocols in a TCP payload, which is borrowed for the call.
func (t *serverTable) probe(s *server, data []byte) {
	s.name = cmp.Or(s.name, serverName(data))
	s.usesTLS = s.usesTLS || s.name != "" || tls.Probe(data) == parsers.Strong
	if s.usesTLS || s.probed == probedPayloads {
		return
	}
	s.probed++
	for id := range t.registry.Names() {
		protocol := t.registry.Protocol(parsers.ProtocolID(id))
		hasBrokers := len(protocol.Ports) > 0 && !protocol.UDP
		if hasBrokers && protocol.Probe(data) == parsers.Strong {
			s.recognised++
			return
		}
	}
}

// followTLS gives the new bytes of a segment to its connection's witness.
func (t *serverTable) followTLS(at time.Duration, s *server, p packet) {
	key := connectionKey{netip.AddrPortFrom(p.client, p.clientPort), s.AddrPort}
	if p.tcp.Flags().Contains(header.TCPFlagSyn) {
		delete(t.connections, key)
		return
	}
	c := t.connections[key]
	if c == nil && tlsshape.BeginsWithRecord(p.data) {
		if len(t.connections) == maxConnections {
			clear(t.connections)
		}
		c = &connection{
			witness: tlsshape.NewWitness(tlsshape.NewConn(tlsshape.BeginsWithClientHello(p.data)), &s.records),
		}
		t.connections[key] = c
	}
	if c != nil && c.witness != nil {
		c.add(at, p)
	}
}

// add takes a segment. It ignores one that begins with retransmitted bytes.
func (c *connection) add(at time.Duration, p packet) {
	seq := seqnum.Value(p.tcp.SequenceNumber())
	next := &c.next[p.from]
	if !c.hasStarted[p.from] {
		*next = seq
	}
	if len(p.data) > 0 && !seq.LessThan(*next) {
		c.witness.Add(at, p.from, int(next.Size(seq)), p.data)
		c.hasStarted[p.from] = true
		*next = seq.Add(seqnum.Size(len(p.data)))
	}
	if p.tcp.Flags().Intersects(header.TCPFlagFin | header.TCPFlagRst) {
		c.witness.Close(at)
		c.witness = nil
	}
}

// isBroker reports whether a service has the port, the name or the traffic of a broker.
func (t *serverTable) isBroker(at service) bool {
	switch s := t.all[at]; {
	case t.registry.IsServerPort(at.Port()):
		return true
	case s == nil || at.proto != ip.TCP:
		return false
	case s.usesTLS:
		return s.records.ShowsMQTT() || s.records.ShowsWebSocket() || brokeraddr.Provider(s.name) != ""
	default: // A single payload of another protocol can match by chance.
		return 4*s.recognised >= s.probed
	}
}

// fitsMQTT reports whether a server has TLS records that fit MQTT. On a port of MQTT, they need only not contradict it.
func (t *serverTable) fitsMQTT(s *server) bool {
	const name = "mqtt"
	id, _ := t.registry.Lookup(name)
	isExpected := slices.Contains(t.registry.Protocol(id).SecurePorts, s.Port()) || t.registry.Bound(s.Port()) == name
	return s.usesTLS && (s.records.ShowsMQTT() || (isExpected && s.records.AllowsMQTT()))
}
