package socket

import (
	"bytes"
	"cmp"
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/ipv4"

	"sheaf/internal/base/linksize"
)

const (
	// MaxPayload is the largest UDP payload that the tunnel sends.
	MaxPayload = linksize.UDPPayload

	// Every QUIC packet has one of these bits set in its first byte (RFC 9000 section 17).
	longHeader = 0x80
	fixedBit   = 0x40

	// maxRepeated is the largest payload that is sent twice. Bulk packets are larger.
	maxRepeated = MaxPayload / 2
	// maxRepeats bounds a socket's pending copies to less than 1 MiB. Further packets are
	// sent once.
	maxRepeats = 1024
)

// UDPConfig configures a [UDP].
type UDPConfig struct {
	Meter *Meter
	// Account is charged for all packets. If it is nil, the remote address decides.
	Account *Account
	// Repeat is the delay after which small packets are sent a second time, or 0. This is the
	// simplest forward error correction, and receivers already discard duplicates.
	Repeat time.Duration
	// Receive, if set, takes the non-empty packets that are not QUIC. It runs on the reading
	// goroutine, and its arguments are borrowed until it returns.
	Receive func(payload, oob []byte, from netip.AddrPort)
	// ReceiveRun, if set, replaces Receive for each [Run] whose payload and size IsRun accepts. It may overwrite the run.
	ReceiveRun func(Run)
	IsRun      func(payload []byte, size int) bool
	// Roaming lets the socket's connections have a [Roamer].
	Roaming bool
}

// A UDP is a socket that QUIC shares with thin datagrams and signals. quic-go uses different
// read and write methods on different systems, so all of them lead to received and send.
type UDP struct {
	UDPConn
	diversions
	cfg          UDPConfig
	roamers      *roamers // It is nil without cfg.Roaming.
	opened       time.Time
	lastSent     atomic.Int64 // In nanoseconds since opened.
	repeats      atomic.Int64
	established  atomic.Bool
	segmentation func() []byte // It returns the result of segmentControl.
}

// NewUDP takes over a socket.
func NewUDP(conn UDPConn, cfg UDPConfig) *UDP {
	u := &UDP{
		UDPConn:      conn,
		cfg:          cfg,
		opened:       time.Now(),
		segmentation: sync.OnceValue(func() []byte { return segmentControl(conn) }),
	}
	if cfg.Roaming {
		u.roamers = newRoamers()
	}
	if r, ok := conn.(runReader); ok && cfg.ReceiveRun != nil {
		r.SetRunHandler(u.receivedRun)
	}
	return u
}

// OpenUDP opens a socket on a free port for talking to one address.
func OpenUDP(n Network, to netip.AddrPort, cfg UDPConfig) (*UDP, error) {
	family := "udp4"
	if to.Addr().Is6() {
		family = "udp6"
	}
	var conn UDPConn
	var err error
	if d, ok := n.(udpDialer); ok {
		conn, err = d.DialUDP(family, to)
	} else {
		conn, err = n.ListenUDP(family, ":0")
	}
	if err != nil {
		return nil, err
	}
	return NewUDP(conn, cfg), nil
}

// Establish makes a packet without a route count as lost instead of as an error. quic-go
// ends a connection on a write error, but a connection must outlive a link that goes down.
func (u *UDP) Establish() { u.established.Store(true) }

// LastSent returns when the last packet left.
func (u *UDP) LastSent() time.Time { return u.opened.Add(time.Duration(u.lastSent.Load())) }

// ReadBatch returns when there is a QUIC packet. quic-go discards the others in the batch.
func (u *UDP) ReadBatch(ms []ipv4.Message, flags int) (int, error) {
	for {
		n, err := u.UDPConn.ReadBatch(ms, flags)
		deliver := err != nil
		for i := range n {
			m := &ms[i]
			if b := m.Buffers[0][:m.N]; u.received(b, m.OOB[:m.NN], m.Addr) {
				m.Addr = u.source(b, m.Addr)
				deliver = true
			}
		}
		if deliver {
			return n, err
		}
	}
}

// ReadFrom implements net.PacketConn.
func (u *UDP) ReadFrom(b []byte) (int, net.Addr, error) {
	for {
		n, from, err := u.UDPConn.ReadFrom(b)
		if err != nil {
			return n, from, err
		}
		if u.received(b[:n], nil, from) {
			return n, u.source(b[:n], from), nil
		}
	}
}

// ReadMsgUDP implements quic.OOBCapablePacketConn.
func (u *UDP) ReadMsgUDP(b, oob []byte) (n, oobn, flags int, from *net.UDPAddr, err error) {
	for {
		n, oobn, flags, from, err = u.UDPConn.ReadMsgUDP(b, oob)
		if err != nil {
			return n, oobn, flags, from, err
		}
		if u.received(b[:n], oob[:oobn], from) {
			return n, oobn, flags, u.source(b[:n], from).(*net.UDPAddr), nil
		}
	}
}

// source returns the address with which the reader gets a packet.
func (u *UDP) source(b []byte, from net.Addr) net.Addr {
	if from, ok := from.(*net.UDPAddr); ok && u.roamers != nil {
		return u.roamers.source(b, from)
	}
	return from
}

// received counts a packet and reports whether the reader should get it.
func (u *UDP) received(b, oob []byte, from net.Addr) bool {
	remote := AddrPort(from)
	u.charge(Received, remote, udpVolume(b, nil, remote))
	if u.cfg.Receive == nil || len(b) == 0 || b[0]&(longHeader|fixedBit) != 0 {
		return true
	}
	u.cfg.Receive(b, oob, remote)
	return false
}

// WriteTo implements net.PacketConn.
func (u *UDP) WriteTo(b []byte, to net.Addr) (int, error) {
	n, _, err := u.WriteMsgUDP(b, nil, to.(*net.UDPAddr))
	return n, err
}

// WriteMsgUDP implements quic.OOBCapablePacketConn.
func (u *UDP) WriteMsgUDP(b, oob []byte, to *net.UDPAddr) (n, oobn int, err error) {
	p := Packet{b, withoutTrafficClass(oob), to}
	if !u.divert(p) {
		if err := u.Send(p); err != nil && !(u.established.Load() && isRouteError(err)) {
			return 0, 0, err
		}
	}
	return len(b), len(oob), nil
}

// A Packet is an outgoing datagram with its control messages.
type Packet struct {
	Payload, OOB []byte
	To           *net.UDPAddr
}

func (p Packet) clone() Packet { return Packet{bytes.Clone(p.Payload), bytes.Clone(p.OOB), p.To} }

// Send sends a packet, which is borrowed until it returns.
func (u *UDP) Send(p Packet) error {
	if u.roamers != nil {
		p.To = u.roamers.destination(p.To)
		if p.To.Port == 0 {
			return nil // A stand-in has outlived its redirect. An error would end the connection.
		}
	}
	v := udpVolume(p.Payload, p.OOB, AddrPort(p.To))
	if err := u.send(p, v); err != nil {
		return err
	}
	// Handshake packets and signals may go to unproven addresses, and are never repeated.
	if u.cfg.Repeat > 0 && len(p.Payload) <= maxRepeated && v.Kinds == [NumKinds]uint64{} {
		u.repeat(p.clone(), v.as(Retransmissions))
	}
	return nil
}

func (u *UDP) repeat(p Packet, v Volume) {
	if u.repeats.Add(1) > maxRepeats {
		u.repeats.Add(-1)
		return
	}
	time.AfterFunc(u.cfg.Repeat, func() {
		defer u.repeats.Add(-1)
		_ = u.send(p, v) // A copy may be lost.
	})
}

func (u *UDP) send(p Packet, v Volume) error {
	u.lastSent.Store(int64(time.Since(u.opened)))
	_, _, err := u.UDPConn.WriteMsgUDP(p.Payload, p.OOB, p.To)
	if err == nil {
		u.charge(Sent, AddrPort(p.To), v)
	}
	return err
}

// Signal sends a signal, from a given local address if that is valid. A signal that cannot
// be sent counts as lost.
func (u *UDP) Signal(from netip.Addr, to netip.AddrPort, signal ...byte) {
	_ = u.Send(Packet{signal, FromSource(from), net.UDPAddrFromAddrPort(to)})
}

// Exchange sends a signal and waits for the given reply. Nothing else may read the socket.
// If ctx ends first, the socket is closed.
func (u *UDP) Exchange(ctx context.Context, to netip.AddrPort, signal, reply []byte) error {
	defer context.AfterFunc(ctx, func() { u.Close() })()
	err := u.Send(Packet{Payload: signal, To: net.UDPAddrFromAddrPort(to)})
	for b := make([]byte, MaxPayload); err == nil; {
		var n int
		var from net.Addr
		if n, from, err = u.ReadFrom(b); err == nil && AddrPort(from) == to && bytes.Equal(b[:n], reply) {
			return nil
		}
	}
	return cmp.Or(ctx.Err(), err)
}

func (u *UDP) charge(d Direction, remote netip.AddrPort, v Volume) {
	m := u.cfg.Meter
	m.mu.Lock()
	defer m.mu.Unlock()
	if a := u.cfg.Account; a != nil {
		m.charge(&a.usage, d, v)
	} else {
		m.charge(m.usageOf(remote), d, v)
	}
}

// udpVolume returns the link cost of a payload that the kernel may cut into segments.
func udpVolume(b, oob []byte, remote netip.AddrPort) Volume {
	packets := 1
	if size := segmentSize(oob); size > 0 && len(b) > size {
		packets = (len(b) + size - 1) / size
	}
	v := Volume{Packets: uint64(packets), Bytes: uint64(len(b) + packets*UDPHeaders(remote.Addr()))}
	switch {
	case len(b) == 0:
	case b[0]&longHeader != 0:
		return v.as(Handshakes)
	case b[0] >= Keepalive && b[0] <= KeyQuery:
		return v.as(Keepalives)
	}
	return v
}
