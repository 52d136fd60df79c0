package tunnel

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync/atomic"

	"golang.org/x/crypto/chacha20poly1305"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

const (
	// datagramHead is a byte of flags and the lowest byte of the number.
	datagramHead, datagramTag = 2, 16
	// MaxDatagram is the most bytes of payload in a thin datagram.
	MaxDatagram = minPacket - datagramHead - datagramTag
	// maxFlags is the highest first byte: no packet of QUIC has it (RFC 9000 section 17).
	maxFlags = 0x1f
	// DatagramWindow is how many numbers are taken, from the one expected on.
	DatagramWindow = 64
	// phaseBits are the lower bits of a number; the others are its key phase. A key seals a
	// 128th of what RFC 9001 section 6.6 allows.
	phaseBits = 16
	// maxForged is after how many datagrams that fail to open a lane takes no more (the same).
	maxForged = 1 << 36
	// exporterLabel is that of the keys (RFC 8446 section 7.5).
	exporterLabel = "EXPORTER-sheaf-thin-datagram"
)

// ErrDatagram tells that a datagram is not one that can be sent.
var ErrDatagram = errors.New("tunnel: datagram")

// A Datagram is a thin datagram before it is sealed, or after it was opened.
type Datagram struct {
	Number  uint64 // from 1, and higher than the one before; it is the nonce
	Flags   uint8  // at most 0x1f; authenticated, not encrypted
	Payload []byte // at most MaxDatagram bytes
}

// Datagrams are a lane's thin datagrams: packets beside those of its QUIC connection, between
// the same sockets, with 18 bytes of their own (SPEC.md 11.1). They may be lost or come out
// of order, but none comes twice, changed, or from another lane. Nothing here acknowledges
// them or heeds congestion: that is the caller's. They follow the connection's address, and
// never move it.
type Datagrams struct {
	lane     *Lane
	received chan Datagram
	expected atomic.Uint64

	// Of Send.
	sealing datagramKeys
	last    uint64 // number
	source  []byte // control message with the address that the peer has called
	packet  []byte

	// Of the socket's reader.
	opening datagramKeys
	seen    [DatagramWindow]uint64 // numbers, each in its place
	forged  uint64
	plain   []byte
}

// Datagrams returns the lane's thin datagrams, which are taken from the first call on. It is
// nil but for messages over QUIC.
func (l *Lane) Datagrams() *Datagrams {
	if l.conn == nil || l.class != ClassMessages {
		return nil
	}
	l.thinOnce.Do(func() {
		state, stream := l.conn.ConnectionState().TLS, uint64(l.stream.(*quicStream).StreamID())
		keys := datagramKeys{export: state.ExportKeyingMaterial, suite: state.CipherSuite, stream: stream}
		d := &Datagrams{lane: l, received: make(chan Datagram, DatagramWindow), sealing: keys, opening: keys, source: sourceOf(l.conn.LocalAddr())}
		d.sealing.ofCaller, d.opening.ofCaller = l.dialed, !l.dialed
		d.Expect(1)
		l.thin = d
		l.conn.sorter.add(l.conn, d)
	})
	return l.thin
}

// sourceOf returns the control message that has a packet sent from an address, if it is one.
func sourceOf(local net.Addr) []byte {
	switch host := hostOf(local); {
	case !host.IsValid() || host.IsUnspecified():
		return nil
	case host.Is4():
		return (&ipv4.ControlMessage{Src: host.AsSlice()}).Marshal()
	default:
		return (&ipv6.ControlMessage{Src: host.AsSlice()}).Marshal()
	}
}

// Send seals and sends a datagram, whose payload is borrowed for the call. One that the host
// does not take is lost like any other. The error matches ErrDatagram. One goroutine at a
// time may call it.
func (d *Datagrams) Send(g Datagram) error {
	if g.Number <= d.last || g.Flags > maxFlags || len(g.Payload) > MaxDatagram {
		return fmt.Errorf("%w: number %d after %d, flags %#x, %d bytes", ErrDatagram, g.Number, d.last, g.Flags, len(g.Payload))
	}
	d.last = g.Number
	var err error
	if d.packet, err = d.sealing.seal(d.packet[:0], g); err != nil {
		return fmt.Errorf("%w: %w", ErrDatagram, err)
	}
	k := d.lane.conn
	_, _, _ = k.sorter.WriteMsgUDP(d.packet, d.source, k.RemoteAddr().(*net.UDPAddr))
	return nil
}

// Received has the peer's datagrams, whose payloads are the receiver's. While DatagramWindow
// of them wait, more are dropped. It is never closed: the lane's Read tells of its end.
func (d *Datagrams) Received() <-chan Datagram { return d.received }

// Expect says which is the lowest number that is still wanted. It must not fall.
func (d *Datagrams) Expect(number uint64) { d.expected.Store(number) }

// take opens a packet, borrowed for the call, and reports whether it is a new one of this lane.
func (d *Datagrams) take(packet []byte) bool {
	if len(packet) < datagramHead+datagramTag || len(packet) > minPacket || d.forged >= maxForged {
		return false
	}
	expected := d.expected.Load()
	number := expected + uint64(packet[1]-byte(expected))
	if number-expected >= DatagramWindow || d.seen[number%DatagramWindow] == number {
		traceOf(d.lane.conn.Conn).duplicate(len(packet))
		return false
	}
	plain, err := d.opening.open(d.plain[:0], packet, number)
	if err != nil {
		d.forged++
		return false
	}
	d.plain, d.seen[number%DatagramWindow] = plain, number
	d.lane.pulse.reads()
	select {
	case d.received <- Datagram{number, packet[0], bytes.Clone(plain)}:
	default:
	}
	return true
}

// datagramKeys are the keys of one direction of one lane.
type datagramKeys struct {
	export   func(label string, context []byte, length int) ([]byte, error)
	suite    uint16 // of TLS, which has chosen what is fast at both ends
	stream   uint64 // the lane's ID in its connection
	ofCaller bool   // the end that dialed seals with them

	phases [2]keyPhase // a window of numbers lies in two at most
	nonce  [12]byte    // scratch
}

type keyPhase struct {
	number uint64
	aead   cipher.AEAD
	iv     []byte
}

// seal appends the packet of a datagram to dst, which is empty.
func (k *datagramKeys) seal(dst []byte, g Datagram) ([]byte, error) {
	aead, err := k.prepare(g.Number)
	if err != nil {
		return dst, err
	}
	dst = append(dst, g.Flags, byte(g.Number))
	return aead.Seal(dst, k.nonce[:], g.Payload, dst[:datagramHead]), nil
}

// open appends the payload of a packet to dst.
func (k *datagramKeys) open(dst, packet []byte, number uint64) ([]byte, error) {
	aead, err := k.prepare(number)
	if err != nil {
		return nil, err
	}
	return aead.Open(dst, k.nonce[:], packet[datagramHead:], packet[:datagramHead])
}

// prepare returns the cipher for a number and makes its nonce, as in RFC 8446 section 5.3.
func (k *datagramKeys) prepare(number uint64) (_ cipher.AEAD, err error) {
	phase := number >> phaseBits
	p := &k.phases[phase%2]
	if p.aead == nil || p.number != phase {
		if *p, err = k.derive(phase); err != nil {
			return nil, err
		}
	}
	copy(k.nonce[:], p.iv)
	binary.BigEndian.PutUint64(k.nonce[4:], binary.BigEndian.Uint64(p.iv[4:])^number)
	return p.aead, nil
}

func (k *datagramKeys) derive(phase uint64) (keyPhase, error) {
	context := []byte{0}
	if k.ofCaller {
		context[0] = 1
	}
	context = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(context, k.stream), phase)
	secret, err := k.export(exporterLabel, context, 32+len(k.nonce))
	if err != nil {
		return keyPhase{}, err
	}
	aead, err := newAEAD(k.suite, secret[:32])
	return keyPhase{phase, aead, secret[32:]}, err
}

func newAEAD(suite uint16, key []byte) (cipher.AEAD, error) {
	if suite == tls.TLS_CHACHA20_POLY1305_SHA256 {
		return chacha20poly1305.New(key)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}
