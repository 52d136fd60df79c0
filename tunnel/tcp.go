package tunnel

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// A lane over TCP is a connection of its own. The dialing end writes
//
//	TLS    header
//	plain  magic, its fingerprint, the fingerprint it wants, header
//
// and the other one answers with the version and a Reason of one byte each; 0
// accepts the lane. Who does not know the magic gets no answer.
const (
	plainMagic = "sheaf/1p"
	plainLen   = len(plainMagic) + 32 + 32
	answerLen  = 2
)

// maxSegment is the largest TCP segment of a lane, without its headers: packets are
// then as large as the first ones of QUIC, minPacket with IP and UDP. A path that
// drops larger ones without a word, or comes to do so, does not matter; the kernel
// finds out only where net.ipv4.tcp_mtu_probing is on, and the first message of TLS
// is already larger than 1,300 bytes. Segments of 1,448 bytes would save 0.7 % of a
// bulk transfer.
const maxSegment = minPacket + 8 - 20

// serveTCP finds out who calls and for what, and offers the lane to that peer.
// The caller closes the connection if there is an error.
func (t *Tunnel) serveTCP(conn *countedTCP, who *caller) error {
	stop := context.AfterFunc(t.ctx, func() { resetTCP(conn) })
	defer stop()
	p, c, err := t.greetTCP(conn, who)
	switch {
	case c.carrier == Plain && errors.Is(err, ErrUnknownPeer):
		_, _ = readHeader(conn) // left unread, it would make a reset of the answer
		return c.decline(err)
	case errors.Is(err, ErrProtocol), errors.Is(err, ErrUnknownPeer):
		return conn.Close() // behind the alert, if there is one
	case err != nil:
		return err
	}
	conn.SetDeadline(time.Now().Add(handshakeTimeout))
	conn.SetKeepAliveConfig(t.cfg.keepTCP())
	waits := candidate{carrier: c.carrier, tcp: c}
	if err := p.expect(waits); err != nil {
		return err
	}
	h, err := readHeader(c.rw)
	p.expectNoMore(waits)
	if errors.Is(err, ErrProtocol) {
		t.refused.note(conn.RemoteAddr(), err)
		return c.decline(err)
	}
	if err != nil {
		return err // a peer that made several calls gives up those that it does not choose
	}
	l := newTCPLane(p, *c, h, false)
	if err := p.admits(l, h); err != nil {
		return c.decline(err)
	}
	if err := c.answer(0); err != nil {
		return err
	}
	conn.SetDeadline(time.Time{})
	if !stop() {
		return ErrClosed
	}
	l.serve()
	if err := p.offer(l, h); err != nil {
		l.stream.abort(reasonOf(err))
	}
	return nil
}

// readPlain reads who a plain caller claims to be.
func readPlain(r io.Reader, own Fingerprint) (claimed Fingerprint, err error) {
	var b [plainLen]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return claimed, err
	}
	n := copy(claimed[:], b[len(plainMagic):]) + len(plainMagic)
	switch {
	case string(b[:len(plainMagic)]) != plainMagic:
		return claimed, fmt.Errorf("%w: carrier plain is expected here", ErrProtocol)
	case !bytes.Equal(b[n:], own[:]):
		return claimed, fmt.Errorf("%w: the caller wants another gateway, %v", ErrUnknownPeer, Fingerprint(b[n:]))
	}
	return claimed, nil
}

// answer accepts a lane, with 0, or says why not.
func (c *tcpCall) answer(why Reason) error {
	var b []byte
	if c.carrier == Plain {
		b = append(b, c.keys.own[:]...)
	}
	_, err := c.rw.Write(append(b, laneVersion, byte(why)))
	return err
}

// decline refuses a lane, and closes the connection.
func (c *tcpCall) decline(why error) error {
	return errors.Join(c.answer(cmp.Or(reasonOf(why), ReasonProtocol)), c.rw.Close())
}

// A tcpCall is a connection on which this end has not asked for a lane yet. Until
// then it means nothing to the other one, which ends it after a while.
type tcpCall struct {
	carrier Carrier
	conn    *countedTCP
	rw      net.Conn // conn, or TLS over it
	keys    keys     // of carrier plain: as claimed
}

// dialTCP calls the endpoint. A TLS peer has proved its key when it returns, and
// may still refuse this end's.
func (p *Peer) dialTCP(ctx context.Context, c call) (*tcpCall, error) {
	conn, err := p.connectTCP(ctx)
	if err != nil {
		return nil, err
	}
	c.answered()
	conn.SetKeepAliveConfig(p.t.cfg.keepTCP())
	if c.carrier != TLS {
		p.mu.Lock()
		defer p.mu.Unlock()
		return &tcpCall{c.carrier, conn, conn, keys{p.t.Fingerprint(), p.shown}}, nil
	}
	conf, shown := p.dialTLS()
	conf.ServerName = "" // nothing about this network is said in the clear
	tc := tls.Client(conn, conf)
	if err := tc.HandshakeContext(ctx); err != nil {
		resetTCP(conn)
		return nil, err
	}
	return &tcpCall{TLS, conn, tc, *shown}, nil
}

// open asks for a lane.
func (c *tcpCall) open(ctx context.Context, p *Peer, h header) (*Lane, error) {
	stop := context.AfterFunc(ctx, func() { resetTCP(c.conn) })
	defer stop()
	err := p.openTCP(c, h)
	if err == nil && !stop() {
		err = context.Cause(ctx)
	}
	if err != nil {
		resetTCP(c.conn)
		if ctx.Err() != nil {
			err = fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
		return nil, err
	}
	l := newTCPLane(p, *c, h, true)
	l.serve()
	return l, nil
}

// openTCP writes the header and reads the answer.
func (p *Peer) openTCP(c *tcpCall, h header) error {
	var b []byte
	if c.carrier == Plain {
		b = append(b, plainMagic...)
		b = append(b, c.keys.own[:]...)
		b = append(b, c.keys.peer[:]...)
	}
	if _, err := c.rw.Write(appendHeader(b, h)); err != nil {
		return err
	}
	if c.carrier == Plain {
		var got Fingerprint
		if _, err := io.ReadFull(c.rw, got[:]); err != nil {
			return fmt.Errorf("read the answer: %w", err)
		}
		if err := p.checkKey(got); err != nil {
			return err
		}
		if got != c.keys.peer { // it has the other of its two keys: the next call asks for that
			p.mu.Lock()
			defer p.mu.Unlock()
			p.shown = got
			return ReasonKey
		}
	}
	var answer [answerLen]byte
	if _, err := io.ReadFull(c.rw, answer[:]); err != nil {
		return fmt.Errorf("read the answer: %w", err)
	}
	switch {
	case answer[0] != laneVersion:
		return checkVersion(answer[0])
	case answer[1] != 0:
		return fmt.Errorf("%w: %w", ErrRefused, Reason(answer[1]))
	}
	return nil
}

// newTCPLane dresses a connection as a lane that this end asked for, or the peer.
func newTCPLane(p *Peer, c tcpCall, h header, dialed bool) *Lane {
	c.conn.carry()
	s := newTCPStream(p.t.ctx, c.conn, c.rw)
	l := &Lane{
		peer: p, keys: c.keys, stream: s, class: h.class, carrier: c.carrier,
		epoch: h.epoch, dialed: dialed, since: time.Now(), remote: c.conn.RemoteAddr(),
	}
	if conn := s.probed(p.t.cfg.keepTCP()); conn != nil && p.endpoint() != "" {
		l.pulse = newPulse(conn)
	}
	return l
}

// serve does what a lane over TCP needs beside its reader and writer.
func (l *Lane) serve() {
	t, s := l.peer.t, l.stream.(*tcpStream)
	t.spawn(s.pump)
	if l.pulse != nil {
		t.spawn(func() { l.pulse.feel(l.heed) })
	}
}

// heed ends a lane over TCP that its pulse says is lost.
func (l *Lane) heed(v verdict) {
	if v == lost {
		l.end(ReasonLost, &ResetError{Reason: ReasonLost})
	}
}

// keepTCP returns when a connection without a packet is asked for a sign of life: where
// nothing is sent a dead network is noticed 3 s after that.
func (c *Config) keepTCP() net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: c.KeepAlive, Interval: time.Second, Count: 3}
}

// resetTCP closes a connection in a way that the other end sees at once.
func resetTCP(conn TCPConn) {
	conn.SetLinger(0)
	conn.Close()
}
