package codec

import (
	"encoding/binary"

	"gvisor.dev/gvisor/pkg/tcpip/checksum"

	"sheaf/engine/wire"
	"sheaf/parsers"
	"sheaf/parsers/ip"
)

const (
	// maxHeader bounds the combined length of the IP and transport headers that can be compressed. IPv4 and TCP
	// headers have at most 60 bytes each, so only IPv6 extension headers can exceed it. Such packets are sent
	// verbatim.
	maxHeader = 240
)

// These are the field offsets of an IPv4 header (RFC 791 section 3.1).
const (
	v4Length   = 2
	v4ID       = 4
	v4Fragment = 6
	v4Checksum = 10
	v4Src      = 12
	v4Dst      = 16
	v4Len      = 20 // without options
)

// These are the field offsets of an IPv6 header (RFC 8200 section 3).
const (
	v6Label  = 0 // in the low 20 bits of four bytes
	v6Length = 4
	v6Next   = 6
	v6Src    = 8
	v6Dst    = 24
	v6Len    = 40 // without extension headers
)

// These are the field offsets of a TCP header (RFC 9293 section 3.1).
const (
	tcpSrcPort  = 0
	tcpDstPort  = 2
	tcpSeq      = 4
	tcpAck      = 8
	tcpOffset   = 12
	tcpFlags    = 13
	tcpWindow   = 14
	tcpChecksum = 16
	tcpUrgent   = 18
	tcpLen      = 20 // without options
)

// These are the field offsets of a UDP header (RFC 768). Its ports have the same offsets as TCP's.
const (
	udpLength   = 4
	udpChecksum = 6
	udpLen      = 8
)

// A layout is the constant part of a packet's IP and transport headers, which many flows can share. It is a copy
// of the headers with the variable fields zeroed: addresses, ports, identification, flow label, lengths, sequence
// and acknowledgement numbers, flags, window, checksums, timestamps, SACK blocks and the contents of uninterpreted
// options. The dots below mark zeroed bytes.
//
//	IPv4  45 00 .. .. .. .. 40 00 40 06 .. .. .. .. .. .. .. .. .. ..
//	TCP   .. .. .. .. .. .. .. .. .. .. .. .. 80 .. .. .. .. .. 00 00
//	      01 01 08 0a .. .. .. .. .. .. .. ..
//
// Two layouts are equal if their bytes, ip and proto are equal. The shared state refers only to copies made for
// the layout table, never to the object that the encoder created while parsing a packet.
type layout struct {
	bytes  []byte
	ip     int          // length of the IP header with extension headers
	tsval  int          // offset of the TCP timestamps, TSval and TSecr; 0 without
	sack   int          // offset of the blocks of the SACK option, 0 without
	blocks int          // number of SACK blocks
	kind   Kind         // the kind of group that can use the layout
	proto  uint8        // IP protocol of the transport header
	number layoutNumber // its index in the layout table; outside the table, a hint at where a copy may be
	used   groupNumber  // in the table: the last group that used it
	runs   []run
	opaque int // total length of runs, the ranges of uninterpreted option bytes
}

func (l *layout) same(o *layout) bool {
	return l.ip == o.ip && l.proto == o.proto && string(l.bytes) == string(o.bytes)
}

// Fields holds the header fields that vary from packet to packet.
type Fields struct {
	layout       *layout
	seq, ack     uint32
	tsval, tsecr uint32
	sack         *sack  // blocks of a SACK option, nil without; borrowed from codec.sacks
	label        uint32 // IPv6 flow label
	id           uint16 // IPv4 identification
	window       uint16
	sum          uint16 // the transport checksum in the packet
	ipSum        uint16 // the IPv4 header checksum in the packet
	sumMode      sumMode
	ipSumMode    ipSumMode
	opaque       []byte // uninterpreted option bytes; borrowed from codec.texts (encoder) or the context (decoder)
}

// A Kind says which headers the members of a group have.
type Kind uint8

const (
	Verbatim Kind = iota // one packet whose headers are not compressed
	TCP4
	TCP6
	IP4 // UDP and all other protocols over IPv4
	IP6 // UDP and all other protocols over IPv6
)

// TCP reports whether the header has TCP fields.
func (k Kind) TCP() bool { return k == TCP4 || k == TCP6 }

func (k Kind) v4() bool { return k == TCP4 || k == IP4 }

func (k Kind) v6() bool { return k == TCP6 || k == IP6 }

// maxPacketLen returns the length of the longest possible packet. The length field has 16 bits, and in IPv6 it
// excludes the fixed header (RFC 791 section 3.1, RFC 8200 section 3).
func (k Kind) maxPacketLen() int {
	if k.v4() {
		return 1<<16 - 1
	}
	return wire.MaxPacket
}

// KindOf returns the kind of group for a flow's segments. A fragment's key has no ports, so fragments never have a
// TCP kind.
func KindOf(key *parsers.FlowKey) Kind {
	tcp := key.Proto == ip.TCP && key.SrcPort|key.DstPort != 0
	switch {
	case key.Version == 4 && tcp:
		return TCP4
	case key.Version == 4:
		return IP4
	case tcp:
		return TCP6
	}
	return IP6
}

// dissect copies the variable header fields of seg to f, and its SACK blocks to *f.sack. It returns a copy of the
// headers in buf with those fields zeroed, or false if the headers cannot be compressed.
func dissect(seg *parsers.Segment, buf []byte, f *Fields) ([]byte, bool) {
	n := seg.HeaderLen + seg.TransportLen
	if n > maxHeader || seg.HeaderLen < v4Len || len(seg.Packet) < n {
		return nil, false
	}

	buf = append(buf[:0], seg.Packet[:n]...)
	h := buf
	if seg.Key.Version == 4 {
		f.id = binary.BigEndian.Uint16(h[v4ID:])
		f.ipSum = binary.BigEndian.Uint16(h[v4Checksum:])
		clear(h[v4Length:v4Fragment])
		clear(h[v4Checksum:v4Len])
	} else {
		f.label = binary.BigEndian.Uint32(h[v6Label:]) & 0xfffff
		// The upper half of this byte belongs to the traffic class, which stays in the layout.
		h[1] &= 0xf0
		clear(h[2:v6Next])
		clear(h[v6Src:v6Len])
	}

	t := h[seg.HeaderLen:]
	switch {
	case seg.TransportLen == 0:
	case seg.Key.Proto == ip.TCP:
		f.dissectTCP(t)
	case seg.Key.Proto == ip.UDP:
		f.sum = binary.BigEndian.Uint16(t[udpChecksum:])
		clear(t[:udpLen])
	default:
		return nil, false
	}
	return buf, true
}

// dissectTCP copies the variable fields of the TCP header t to f, and zeroes them in t.
func (f *Fields) dissectTCP(t []byte) {
	f.seq = binary.BigEndian.Uint32(t[tcpSeq:])
	f.ack = binary.BigEndian.Uint32(t[tcpAck:])
	f.window = binary.BigEndian.Uint16(t[tcpWindow:])
	f.sum = binary.BigEndian.Uint16(t[tcpChecksum:])
	clear(t[:tcpOffset])
	clear(t[tcpFlags:tcpUrgent])

	o := optionsOf(t)
	if at := o.tsval; at != 0 {
		f.tsval = binary.BigEndian.Uint32(t[at:])
		f.tsecr = binary.BigEndian.Uint32(t[at+4:])
		clear(t[at : at+8])
	}
	if o.sack != 0 {
		f.sack.take(t[o.sack:], o.blocks)
	}
}

// newLayout returns a layout for a copy of b, a header whose variable fields are zeroed. It reports false if b is
// not a valid header, which happens only with input from a peer.
func newLayout(b []byte, ipLen int, proto uint8) (*layout, bool) {
	if ipLen < v4Len || ipLen > len(b) || len(b) > maxHeader {
		return nil, false
	}

	l := &layout{bytes: append([]byte(nil), b...), ip: ipLen, proto: proto}
	version := b[0] >> 4
	isIPv6 := version == 6 && ipLen >= v6Len
	if version != 4 && !isIPv6 {
		return nil, false
	}

	// KindOf asks only whether there are ports, so the length of the transport header stands in for one.
	key := parsers.FlowKey{Version: version, Proto: proto, SrcPort: uint16(len(b) - ipLen)}
	l.kind = KindOf(&key)
	switch t := b[ipLen:]; {
	case l.kind.TCP():
		if len(t) < tcpLen {
			return nil, false
		}
		o := optionsOf(t)
		if o.tsval != 0 {
			l.tsval = ipLen + o.tsval
		}
		if o.sack != 0 {
			l.sack = ipLen + o.sack
			l.blocks = o.blocks
		}
	case len(t) != 0 && (proto != ip.UDP || len(t) != udpLen):
		// Apart from TCP, only UDP has a transport header in a layout.
		return nil, false
	}

	l.runs = appendRuns(nil, b, ipLen, l.kind.TCP())
	for _, r := range l.runs {
		l.opaque += int(r.to - r.from)
	}
	return l, true
}

// A payload holds the two properties of a packet's payload that its headers depend on.
type payload struct {
	len int
	sum uint16 // one's complement sum of the payload, not inverted
}

func payloadOf(b []byte) payload { return payload{len(b), checksum.Checksum(b, 0)} }

// appendHeader appends the IP and transport headers for a packet with the given flow key, fields, TCP flags and
// payload.
func appendHeader(dst []byte, key *parsers.FlowKey, f *Fields, flags uint8, p payload) []byte {
	l := f.layout
	at := len(dst)
	dst = append(dst, l.bytes...)
	h := dst[at:]
	paste(h, f.opaque, l.runs)

	total := len(h) + p.len
	var pseudo uint16
	if l.kind.v4() {
		binary.BigEndian.PutUint16(h[v4Length:], uint16(total))
		binary.BigEndian.PutUint16(h[v4ID:], f.id)
		copy(h[v4Src:v4Dst], key.Src[:4])
		copy(h[v4Dst:v4Len], key.Dst[:4])
		f.resolveIP(^checksum.Checksum(h[:l.ip], 0))
		binary.BigEndian.PutUint16(h[v4Checksum:], f.ipSum)
		pseudo = checksum.Checksum(h[v4Src:v4Len], 0)
	} else {
		binary.BigEndian.PutUint32(h[v6Label:], binary.BigEndian.Uint32(h)|f.label)
		binary.BigEndian.PutUint16(h[v6Length:], uint16(total-v6Len))
		copy(h[v6Src:v6Dst], key.Src[:])
		copy(h[v6Dst:v6Len], key.Dst[:])
		pseudo = checksum.Checksum(h[v6Src:v6Len], 0)
	}

	t := h[l.ip:]
	if len(t) == 0 {
		f.sumMode = sumCorrect // There is no transport header and so no checksum.
		return dst
	}

	binary.BigEndian.PutUint16(t[tcpSrcPort:], key.SrcPort)
	binary.BigEndian.PutUint16(t[tcpDstPort:], key.DstPort)
	pseudo = checksum.Combine(pseudo, checksum.Combine(uint16(l.proto), uint16(total-l.ip)))

	sum := t[udpChecksum:udpLen]
	if l.kind.TCP() {
		f.putTCP(h, t, flags)
		sum = t[tcpChecksum:tcpUrgent]
	} else {
		binary.BigEndian.PutUint16(t[udpLength:], uint16(total-l.ip))
	}

	correct := ^checksum.Combine(checksum.Checksum(t, pseudo), p.sum)
	f.resolve(correct, pseudo)
	binary.BigEndian.PutUint16(sum, f.sum)
	return dst
}

// putTCP fills in the TCP header t, which is part of the complete header h, except for the ports and the checksum.
func (f *Fields) putTCP(h, t []byte, flags uint8) {
	l := f.layout
	binary.BigEndian.PutUint32(t[tcpSeq:], f.seq)
	binary.BigEndian.PutUint32(t[tcpAck:], f.ack)
	t[tcpFlags] = flags
	binary.BigEndian.PutUint16(t[tcpWindow:], f.window)

	if l.tsval != 0 {
		binary.BigEndian.PutUint32(h[l.tsval:], f.tsval)
		binary.BigEndian.PutUint32(h[l.tsval+4:], f.tsecr)
	}
	if l.sack != 0 {
		f.sack.put(h[l.sack:])
	}
}
