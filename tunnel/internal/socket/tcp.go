package socket

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"sheaf/internal/base/linksize"
)

// These header sizes, in bytes, are not in the kernel's counters.
const (
	tcpHeader     = 20
	tcpTimestamps = 12 // The padded option of RFC 7323.
	tcpSACK       = 12 // The padded option of RFC 2018 with one block.
	tcpSYN        = 40 // A SYN's header with the options that Linux sends.
)

// MaxSegment is the largest TCP payload that the tunnel sends.
const MaxSegment = linksize.TCPSegment

// A TCP is a counted connection. It reads the kernel's counters on demand and on Close.
// Options that vary and duplicate payload that arrives are estimated or left out, which
// makes an error of about 1 % at 5 % loss. Counters that the kernel lacks (before Linux
// 4.19, and on other systems) are estimated from the reads and writes.
type TCP struct {
	TCPConn
	meter           *Meter
	ip              uint64 // The size of an IP header.
	bytes, segments [2]atomic.Uint64
	opened          time.Time
	largeRead       atomic.Int64 // largeRead is the connection's age at the last large read, or 0.
	hasReadEOF      atomic.Bool

	// The meter's mutex guards the following fields.
	account     *Account // It is the connection's own until the peer is known.
	counted     TCPInfo
	established bool
	closed      bool
}

// AcceptedTCP starts counting a connection from a listener.
func (m *Meter) AcceptedTCP(conn TCPConn) *TCP {
	c := &TCP{
		TCPConn: conn,
		meter:   m,
		opened:  time.Now(),
		account: new(Account),
		ip:      uint64(ipHeader(IP(conn.RemoteAddr()))),
	}
	c.counted.Received = 1
	syn := Volume{Packets: 1, Bytes: c.ip + tcpSYN}.as(Handshakes)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.charge(&c.account.usage, Sent, syn)
	m.charge(&c.account.usage, Received, syn)
	return c
}

// A failedDial is a dial error that knows the bytes that the attempt cost.
type failedDial struct {
	error
	usage Usage
}

// Unwrap returns the cause.
func (e *failedDial) Unwrap() error { return e.error }

// DialTCP connects to an address and charges an account, also if the attempt fails.
func (m *Meter) DialTCP(ctx context.Context, n Network, to netip.AddrPort, a *Account) (*TCP, error) {
	conn, err := n.DialTCP(ctx, to.String(), MaxSegment)
	if failed, ok := errors.AsType[*failedDial](err); ok {
		m.mu.Lock()
		defer m.mu.Unlock()
		for d, v := range failed.usage {
			m.charge(&a.usage, Direction(d), v.as(Handshakes))
		}
	}
	if err != nil {
		return nil, err
	}
	c := m.AcceptedTCP(conn)
	c.counted.Sent = 1 // Unlike a listener's, this SYN is in the connection's counters.
	c.ChargeTo(a)
	return c, nil
}

// ChargeTo moves the connection's past and future bytes to an account.
func (c *TCP) ChargeTo(a *Account) {
	c.meter.mu.Lock()
	defer c.meter.mu.Unlock()
	a.usage.Add(&c.account.usage)
	c.account = a
	if !c.closed {
		c.meter.tcp[c] = struct{}{}
		a.tcp = append(a.tcp, c)
	}
}

// Establish ends the part of the connection that counts as a handshake.
func (c *TCP) Establish() {
	c.meter.mu.Lock()
	defer c.meter.mu.Unlock()
	c.updateUsage()
	c.established = true
}

// Read implements net.Conn.
func (c *TCP) Read(b []byte) (int, error) {
	n, err := c.TCPConn.Read(b)
	c.moved(Received, n)
	if n > MaxSegment/2 {
		c.largeRead.Store(int64(max(time.Since(c.opened), 1)))
	}
	if err == io.EOF {
		c.hasReadEOF.Store(true)
	}
	return n, err
}

// HasReadEOF reports whether Read has returned io.EOF.
func (c *TCP) HasReadEOF() bool { return c.hasReadEOF.Load() }

// LastLargeRead returns when Read last returned more than half a segment, or the zero time.
func (c *TCP) LastLargeRead() time.Time {
	age := c.largeRead.Load()
	if age == 0 {
		return time.Time{}
	}
	return c.opened.Add(time.Duration(age))
}

// Write implements net.Conn.
func (c *TCP) Write(b []byte) (int, error) {
	n, err := c.TCPConn.Write(b)
	c.moved(Sent, n)
	return n, err
}

// AwaitSent blocks until fewer than limit bytes are unsent, if the system can tell. It fails like Write.
func (c *TCP) AwaitSent(limit int) error {
	if w, ok := c.TCPConn.(sendWaiter); ok {
		return w.AwaitSent(limit)
	}
	return nil
}

func (c *TCP) moved(d Direction, n int) {
	c.bytes[d].Add(uint64(n))
	c.segments[d].Add(uint64(n+MaxSegment-1) / MaxSegment)
}

// BytesRead returns how many bytes Read has returned.
func (c *TCP) BytesRead() uint64 { return c.bytes[Received].Load() }

// Reset closes the connection with a TCP reset, so that the other end notices at once.
func (c *TCP) Reset() {
	c.SetLinger(0)
	c.Close()
}

// Close counts the remaining bytes and the closing segment.
func (c *TCP) Close() error {
	m := c.meter
	m.mu.Lock()
	if !c.closed {
		c.updateUsage()
		if !c.counted.Closed {
			m.charge(&c.account.usage, Sent, Volume{Packets: 1, Bytes: c.header()}.as(Handshakes))
		}
		c.closed = true
		delete(m.tcp, c)
		c.account.tcp = slices.DeleteFunc(c.account.tcp, func(o *TCP) bool { return o == c })
	}
	m.mu.Unlock()
	return c.TCPConn.Close()
}

// counters returns the kernel's counters, with estimates in place of the missing ones.
func (c *TCP) counters() TCPInfo {
	i, _ := c.Info()
	i.DataSent = cmp.Or(i.DataSent, c.segments[Sent].Load()+i.Resent)
	i.DataReceived = cmp.Or(i.DataReceived, c.segments[Received].Load())
	i.BytesSent = max(cmp.Or(i.BytesSent, c.bytes[Sent].Load()), c.counted.BytesSent)
	i.BytesReceived = max(cmp.Or(i.BytesReceived, c.bytes[Received].Load()), c.counted.BytesReceived)
	// TCP acknowledges at least every second segment (RFC 5681 section 4.2).
	i.Sent = cmp.Or(i.Sent, 1+i.DataSent+i.DataReceived/2)
	i.Received = cmp.Or(i.Received, 1+i.DataReceived+i.DataSent/2)
	return i
}

// header returns the size of a segment's IP and TCP headers.
func (c *TCP) header() uint64 {
	if c.counted.Timestamps {
		return c.ip + tcpHeader + tcpTimestamps
	}
	return c.ip + tcpHeader
}

// grown returns the increase of a 32-bit counter that may have wrapped.
func grown(now, before uint64) uint64 { return uint64(max(int32(now-before), 0)) }

// updateUsage counts the traffic since the last call. The caller holds the
// meter's mutex.
func (c *TCP) updateUsage() {
	if c.closed {
		return
	}
	now := c.counters()
	was := c.counted
	c.counted = now
	header := c.header()
	resent := grown(now.Resent, was.Resent)
	segments := [2]uint64{grown(now.Sent, was.Sent), grown(now.Received, was.Received)}
	data := [2]uint64{grown(now.DataSent, was.DataSent), grown(now.DataReceived, was.DataReceived)}
	payload := [2]uint64{now.BytesSent - was.BytesSent, now.BytesReceived - was.BytesReceived}
	// Each segment out of order causes a SACK, and each loss is assumed to have caused one.
	sacks := [2]uint64{grown(now.Disordered, was.Disordered), resent}
	for d := range Direction(2) {
		bare := segments[d] - min(data[d], segments[d])
		acks := min(bare, data[1-d]+1) // The other empty segments are keepalives.
		if data == [2]uint64{} {
			acks = 0
		}
		options := tcpSACK * min(sacks[d], segments[d])
		v := Volume{Packets: segments[d], Bytes: header*segments[d] + payload[d] + options}
		v.Kinds[Acknowledgements] = header*acks + options
		v.Kinds[Keepalives] = header * (bare - acks)
		if d == Sent {
			v.Kinds[Retransmissions] = header*min(resent, data[d]) + now.BytesResent - was.BytesResent
		}
		if !c.established {
			v = v.as(Handshakes)
		}
		c.meter.charge(&c.account.usage, d, v)
	}
}
