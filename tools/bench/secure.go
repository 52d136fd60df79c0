package main

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/aggregate/seal"
	"sheaf/parsers"
	"sheaf/parsers/ip"
)

const (
	// securePort is the broker's port for MQTT over TLS.
	securePort = 8883

	// flightTime is how long a flight of the handshake waits for its answer. All later packets are delayed
	// by that much. It exceeds the batching window, because a real host can answer only after the frame
	// with the flight has arrived.
	flightTime = 4 * window
)

// served reports whether the connections to a server are decrypted.
func served(server netip.AddrPort) bool { return server.Port() == securePort }

// secrets holds the TLS secrets of a trace's connections. It implements seal.Source.
type secrets map[[seal.RandomLen]byte]seal.Secrets

// Secrets implements seal.Source.
func (s secrets) Secrets(random *[seal.RandomLen]byte) seal.Secrets {
	of := s[*random]
	for _, b := range []*[]byte{
		&of.Master, &of.ClientHandshake, &of.ServerHandshake, &of.ClientTraffic, &of.ServerTraffic,
	} {
		*b = bytes.Clone(*b) // The caller clears the secrets that it gets.
	}
	return of
}

// A securer converts a trace to TLS. It inserts a handshake before each connection's first payload, wraps
// each payload in a record, and adjusts sequence numbers, lengths and checksums. It accepts only IPv4
// connections that start with a SYN and have no loss or retransmission.
type securer struct {
	suite   seal.Suite
	out     []packet // The packets in out are owned.
	secrets secrets
	conns   map[parsers.FlowKey]*secureConn
	random  *rand.ChaCha8
	seg     parsers.Segment
}

// A secureConn is the state of one connection. It is indexed by the client's flow.
type secureConn struct {
	flows  [2]secureFlow
	spoken bool // spoken is set after the handshake.
}

// A secureFlow is one direction of a connection.
type secureFlow struct {
	shift map[uint32]uint32 // shift maps the sequence number at the end of a segment to the bytes that TLS has added.
	begin uint32            // begin is the sequence number of the first payload.
	ids   uint16            // ids counts the IP identifications that the handshake used.
	keys  *seal.Keys
	next  uint64 // next is the number of the next record.
	nonce uint64 // nonce is the explicit nonce of record 0, if the suite has one.
}

// secured converts a trace to TLS, and also returns its secrets.
func secured(t *trace, suite seal.Suite) (*trace, secrets, error) {
	s := &securer{
		suite: suite, secrets: make(secrets), conns: make(map[parsers.FlowKey]*secureConn),
		random: rand.NewChaCha8([32]byte{byte(suite)}),
	}
	var decoder parsers.Decoder
	n := 0
	for p := range t.packets {
		n++
		if decoder.Decode(p.data, &s.seg) != nil || s.seg.Key.Proto != ip.TCP || s.seg.Key.Version != 4 {
			return nil, nil, fmt.Errorf("packet %d is not TCP over IPv4", n)
		}
		if err := s.packet(&p); err != nil {
			return nil, nil, fmt.Errorf("packet %d: %w", n, err)
		}
	}
	slices.SortStableFunc(s.out, func(a, b packet) int { return cmp.Compare(a.at, b.at) })
	out := &trace{}
	for _, p := range s.out {
		out.add(p.at, p.dir, p.data)
	}
	return out, s.secrets, nil
}

// packet converts the packet that was parsed into s.seg.
func (s *securer) packet(p *packet) error {
	seg := &s.seg
	key := seg.Key
	if p.dir == down {
		key = key.Reverse()
	}
	c := s.conns[key]
	if c == nil {
		c = &secureConn{}
		s.conns[key] = c
	}
	f := &c.flows[p.dir]
	back := &c.flows[1-p.dir]
	end := seg.Seq + uint32(len(seg.Payload()))
	if seg.Flags&parsers.FlagSYN != 0 {
		end++
		f.shift = map[uint32]uint32{seg.Seq: 0, end: 0}
		f.begin = end
	}
	if seg.Flags&parsers.FlagFIN != 0 {
		end++
	}
	payload := seg.Payload()
	if len(payload) > 0 {
		if !c.spoken {
			if p.dir != up {
				return fmt.Errorf("the server speaks first")
			}
			if err := s.handshake(p, c); err != nil {
				return err
			}
		}
		payload = f.seal(applicationData, payload)
	}
	shift, known := f.shift[seg.Seq]
	ackShift, acked := back.shift[seg.Ack]
	if !known || (!acked && seg.Flags&parsers.FlagACK != 0) {
		return fmt.Errorf("it begins or acknowledges where no segment ended")
	}
	f.shift[end] = shift + uint32(len(payload)-len(seg.Payload()))
	r := rewrite{seq: seg.Seq + shift, ack: seg.Ack + ackShift, ids: f.ids, payload: payload}
	if c.spoken {
		r.later = maxFlights * flightTime
	}
	s.write(p, r)
	return nil
}

// A rewrite describes the changes to a packet.
type rewrite struct {
	seq, ack uint32
	ids      uint16 // ids is added to the IP identification.
	back     bool   // back reverses the packet's direction.
	payload  []byte
	later    time.Duration
}

// write appends the packet in s.seg with the given changes.
func (s *securer) write(p *packet, r rewrite) {
	size := s.seg.HeaderLen + s.seg.TransportLen
	b := append(append([]byte(nil), p.data[:size]...), r.payload...)
	h := header.IPv4(b)
	t := header.TCP(b[s.seg.HeaderLen:])
	dir := p.dir
	from := t.SourcePort()
	to := t.DestinationPort()
	if p.dir == up {
		to = securePort
	} else {
		from = securePort
	}
	if r.back {
		dir = 1 - dir
		from, to = to, from
		src, dst := h.SourceAddress(), h.DestinationAddress()
		h.SetSourceAddress(dst)
		h.SetDestinationAddress(src)
		h.SetTTL(64)
		s.swapTimes(t)
	}
	h.SetTotalLength(uint16(len(b)))
	h.SetID(h.ID() + r.ids)
	h.SetChecksum(0)
	h.SetChecksum(^h.CalculateChecksum())
	t.SetSourcePort(from)
	t.SetDestinationPort(to)
	t.SetSequenceNumber(r.seq)
	t.SetAckNumber(r.ack)
	t.SetChecksum(0)
	sum := header.PseudoHeaderChecksum(header.TCPProtocolNumber,
		h.SourceAddress(), h.DestinationAddress(), uint16(len(t)))
	t.SetChecksum(^checksum.Checksum(t, sum))
	s.out = append(s.out, packet{p.at + r.later, dir, b})
}

// swapTimes swaps TSval and TSecr. They follow two bytes of padding, the kind and the length (RFC 7323
// appendix A).
func (s *securer) swapTimes(t header.TCP) {
	if o := t.Options(); len(o) == 12 {
		value := binary.BigEndian.Uint32(o[4:])
		echo := binary.BigEndian.Uint32(o[8:])
		binary.BigEndian.PutUint32(o[4:], echo)
		binary.BigEndian.PutUint32(o[8:], value)
	}
}

// handshake appends the segments of a connection's handshake. p is the connection's first payload.
func (s *securer) handshake(p *packet, c *secureConn) error {
	flights, err := s.flights(c)
	if err != nil {
		return err
	}
	c.spoken = true
	sent := [2]uint32{}
	for i, payload := range flights {
		dir := i % 2 // The client sends the first flight.
		f := &c.flows[dir]
		back := &c.flows[1-dir]
		s.write(p, rewrite{
			seq: f.begin + sent[dir], ack: back.begin + sent[1-dir],
			ids: f.ids, back: dir == down, payload: payload, later: time.Duration(i) * flightTime,
		})
		f.ids++
		sent[dir] += uint32(len(payload))
	}
	for dir := range c.flows {
		f := &c.flows[dir]
		f.shift[f.begin] = sent[dir]
	}
	return nil
}
