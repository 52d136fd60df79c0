package forecast

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/engine/aggregate/seal"
	"sheaf/internal/base/brokeraddr"
	"sheaf/parsers"
	"sheaf/parsers/ip"
	"sheaf/parsers/tls"
	"sheaf/tools/replay/tlsshape"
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
	// probed counts its payloads up to probedPayloads. matches has their results, and is indexed by parsers.ProtocolID.
	probed  int
	matches []matches
	usesTLS bool
	// hasKeys is set if the session keys of a connection are known, and lacksKeys if those of a connection are not.
	hasKeys, lacksKeys bool
	records            tlsshape.Evidence
}

// matches counts the payloads of a server that fit one protocol.
type matches struct {
	// weak includes strong, apart from a single strong one that may follow the probed payloads.
	weak, strong uint8
}

// areMostlyWeak reports whether nearly all probed payloads at least fit, as keepalives do.
func (m matches) areMostlyWeak(probed int) bool { return 4*int(m.weak) >= 3*probed }

// showProtocol reports whether the server speaks the protocol. A single payload of another one can match by chance.
func (m matches) showProtocol(probed int) bool {
	return m.strong > 0 && (4*int(m.strong) >= probed || m.areMostlyWeak(probed))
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
	secrets     seal.Source // secrets may be nil.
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
	if s.usesTLS {
		return
	}

	if s.matches == nil {
		s.matches = make([]matches, len(t.registry.Names()))
	}
	isCounted := s.probed < probedPayloads
	for id := 1; id < len(s.matches); id++ {
		m := &s.matches[id]
		// An idle site's first message may come after many keepalives.
		awaitsMessage := m.strong == 0 && m.areMostlyWeak(s.probed)
		if !isCounted && !awaitsMessage {
			continue
		}
		protocol := t.registry.Protocol(parsers.ProtocolID(id))
		if protocol.UDP || protocol.Encrypted {
			continue
		}
		confidence := protocol.Probe(data)
		if confidence == parsers.Strong {
			m.strong++
		}
		if confidence != parsers.None && isCounted {
			m.weak++
		}
	}
	s.probed = min(s.probed+1, probedPayloads)
}

// hasKeysFor reports whether a payload is a ClientHello whose session keys are known.
func (t *serverTable) hasKeysFor(data []byte) (isKnown bool) {
	random, ok := tls.ClientRandom(data)
	if !ok || t.secrets == nil {
		return false
	}

	s := t.secrets.Secrets(&random)
	for _, secret := range [...][]byte{s.Master, s.ClientHandshake, s.ServerHandshake, s.ClientTraffic, s.ServerTraffic} {
		isKnown = isKnown || len(secret) > 0
		clear(secret)
	}
	return isKnown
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
		isKnown := t.hasKeysFor(p.data)
		s.hasKeys = s.hasKeys || isKnown
		s.lacksKeys = s.lacksKeys || !isKnown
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
		return s.records.ShowsMQTT() || s.records.ShowsKeepalives() || brokeraddr.Provider(s.name) != ""
	default:
		return slices.ContainsFunc(s.matches, func(m matches) bool { return m.showProtocol(s.probed) })
	}
}

// fitsMQTT reports whether a server has TLS records that fit MQTT. On a port of MQTT, they need only not contradict it.
func (t *serverTable) fitsMQTT(s *server) bool {
	const name = "mqtt"
	id, _ := t.registry.Lookup(name)
	isExpected := slices.Contains(t.registry.Protocol(id).SecurePorts, s.Port()) || t.registry.Bound(s.Port()) == name
	return s.usesTLS && (s.records.ShowsMQTT() || (isExpected && s.records.AllowsMQTT()))
}
