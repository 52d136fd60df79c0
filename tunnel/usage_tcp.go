package tunnel

import (
	"context"
	"errors"
)

// Sizes in bytes of what the kernel does not count.
const (
	tcpHeader     = 20
	tcpTimestamps = 12 // the option, padded (RFC 7323)
	tcpSACK       = 12 // the option with one block, padded (RFC 2018)
	tcpSYN        = 40 // the header of a SYN, with the options that Linux sends
)

// A countedTCP counts a connection by what the kernel knows of it, when somebody asks and
// when it is closed: a packet costs nothing. All of it is under the mu of accounts.
//
// The kernel counts segments and payload. Options that come and go, and the payload of
// segments that arrived twice, are estimated or left out: about 1 % where 5 % are lost.
type countedTCP struct {
	TCPConn
	accounts *accounts
	usage    *Usage  // the peer's; its own until that is known
	ip       uint64  // bytes of an IP header
	counted  TCPInfo // what is in usage
	lane     bool    // the handshake is over
	closed   bool
}

// countTCP begins to count a connection that was dialed or accepted.
func (a *accounts) countTCP(conn TCPConn, dialed bool) *countedTCP {
	c := &countedTCP{TCPConn: conn, accounts: a, usage: new(Usage), ip: uint64(ipHeader(hostOf(conn.RemoteAddr())))}
	c.counted.Received = 1
	if dialed { // else it was the listener that sent a SYN
		c.counted.Sent = 1
	}
	syn := Volume{Packets: 1, Bytes: c.ip + tcpSYN}.as(Handshakes)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.charge(c.usage, Sent, syn)
	a.charge(c.usage, Received, syn)
	return c
}

// A failedDial is an error of DialTCP that tells what the attempt has cost.
type failedDial struct {
	error
	usage Usage
}

// Unwrap returns why it failed.
func (e *failedDial) Unwrap() error { return e.error }

// connectTCP makes a connection to the endpoint, at the peer's cost.
func (p *Peer) connectTCP(ctx context.Context) (*countedTCP, error) {
	a := p.t.accounts
	conn, err := p.t.cfg.Network.DialTCP(ctx, p.endpoint(), maxSegment)
	if failed, ok := errors.AsType[*failedDial](err); ok {
		a.mu.Lock()
		defer a.mu.Unlock()
		for d, v := range failed.usage {
			a.charge(&p.usage, Direction(d), v.as(Handshakes))
		}
	}
	if err != nil {
		return nil, err
	}
	c := a.countTCP(conn, true)
	p.chargeTCP(c)
	return c, nil
}

// chargeTCP makes what a connection has cost, and will, the peer's.
func (p *Peer) chargeTCP(c *countedTCP) {
	c.accounts.mu.Lock()
	defer c.accounts.mu.Unlock()
	p.usage.add(c.usage)
	c.usage = &p.usage
	if !c.closed {
		c.accounts.tcp[c] = struct{}{}
	}
}

// carry says that the handshake is over.
func (c *countedTCP) carry() {
	c.accounts.mu.Lock()
	defer c.accounts.mu.Unlock()
	c.settle()
	c.lane = true
}

// Close counts what is left, and the segment that tells the other end.
func (c *countedTCP) Close() error {
	a := c.accounts
	a.mu.Lock()
	if !c.closed {
		if c.settle(); !c.counted.Closed {
			a.charge(c.usage, Sent, Volume{Packets: 1, Bytes: c.header()}.as(Handshakes))
		}
		c.closed = true
		delete(a.tcp, c)
	}
	a.mu.Unlock()
	return c.TCPConn.Close()
}

// header returns the bytes of IP's and TCP's.
func (c *countedTCP) header() uint64 {
	if c.counted.Timestamps {
		return c.ip + tcpHeader + tcpTimestamps
	}
	return c.ip + tcpHeader
}

// grown returns by how much a count of 32 bits has grown, which may have wrapped.
func grown(now, before uint64) uint64 { return uint64(max(int32(now-before), 0)) }

// settle counts what has happened since the last time.
func (c *countedTCP) settle() {
	now, ok := c.Info()
	if !ok {
		return
	}
	was := c.counted
	c.counted = now
	header, resent := c.header(), grown(now.Resent, was.Resent)
	segments := [2]uint64{grown(now.Sent, was.Sent), grown(now.Received, was.Received)}
	data := [2]uint64{grown(now.DataSent, was.DataSent), grown(now.DataReceived, was.DataReceived)}
	payload := [2]uint64{now.BytesSent - was.BytesSent, now.BytesReceived - was.BytesReceived}
	// A segment out of order is answered with a SACK, and so was about one for each loss.
	sacks := [2]uint64{grown(now.Disordered, was.Disordered), resent}
	for d := range Direction(2) {
		bare := segments[d] - min(data[d], segments[d])
		acks := min(bare, data[1-d]+1) // what acknowledges nothing is a keepalive
		if data == [2]uint64{} {
			acks = 0
		}
		options := tcpSACK * min(sacks[d], segments[d])
		v := Volume{Packets: segments[d], Bytes: header*segments[d] + payload[d] + options}
		v.Kinds[Acknowledgements], v.Kinds[Keepalives] = header*acks+options, header*(bare-acks)
		if d == Sent {
			v.Kinds[Retransmissions] = header*min(resent, data[d]) + now.BytesResent - was.BytesResent
		}
		if !c.lane {
			v = v.as(Handshakes)
		}
		c.accounts.charge(c.usage, d, v)
	}
}
