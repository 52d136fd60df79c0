//go:build linux

package simulate

import (
	"context"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/tcpsegment"
)

// An adoptedBroker is the broker in one run, with its firewall.
type adoptedBroker struct {
	trial   *adoptionTrial
	w       *world
	machine *machine

	// The trial's mutex guards the remaining fields.
	listener *tcpListener // listener is nil while the broker does not run.
	conns    []*acceptedConn
	bans     []*incident
	// resumesAt is when a broker that is busy or has stalled goes on.
	resumesAt time.Duration
}

// An acceptedConn is a connection that the broker has accepted and not yet closed.
type acceptedConn struct {
	*mqttConn
	from     netip.AddrPort
	accepted time.Duration
	hello    helloRandom
	session  *brokerSession // session is nil until the CONNECT has arrived.
}

func (b *adoptedBroker) isDirect(from netip.AddrPort) bool {
	return from.Addr() == b.trial.router.public
}

func (b *adoptedBroker) start() {
	l := b.machine.listen(b.trial.Broker.address().Port(), func(io.Closer) {})
	b.trial.locked(func() { b.listener = l })
	go func() {
		for {
			conn, err := l.AcceptTCP()
			if err != nil {
				return
			}
			c := &acceptedConn{mqttConn: newMQTTConn(b.machine, b.trial.Broker.address(), conn.(*tcpConn)), accepted: b.w.now()}
			c.from = netip.MustParseAddrPort(conn.RemoteAddr().String())
			b.trial.locked(func() { b.conns = append(b.conns, c) })
			go b.serve(c)
		}
	}()
}

// stop closes the broker's sockets as its exit does.
func (b *adoptedBroker) stop(reason endReason) {
	var listener *tcpListener
	var conns []*acceptedConn
	b.trial.locked(func() { listener, conns, b.listener = b.listener, slices.Clone(b.conns), nil })
	listener.Close()
	for _, c := range conns {
		b.end(c, reason)
	}
}

// restart closes the broker's connections, and listens again at once.
func (b *adoptedBroker) restart() {
	b.stop(endedByExit)
	b.start()
}

// stall makes the broker do nothing for a while. Its kernel still accepts connections and bytes.
func (b *adoptedBroker) stall(length time.Duration) {
	b.trial.locked(func() { b.resumesAt = b.w.now() + length })
}

// awaitResumption returns once the broker works, and reports whether it had stalled.
func (b *adoptedBroker) awaitResumption() bool {
	var left time.Duration
	b.trial.locked(func() { left = b.resumesAt - b.w.now() })
	if left > 0 {
		time.Sleep(left)
	}
	return left > 0
}

// turnsAway reports whether a proxy closes a connection after its TLS handshake.
func (b *adoptedBroker) turnsAway(c *acceptedConn) bool {
	t := b.trial
	if t.isDuring(brokerRestartsBehindTLSProxy) || b.banOf(c.from) == proxyTurnsHubAway {
		return true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	others := slices.DeleteFunc(slices.Clone(b.conns), func(other *acceptedConn) bool { return other.session == nil || other.session.isDirect })
	return t.Broker.TurnsHubAway && !b.isDirect(c.from) && len(others) >= t.Broker.Room
}

// ban makes the broker treat the connections through the tunnel as an incident says, until lift is called.
func (b *adoptedBroker) ban(f *incident) (lift func()) {
	b.trial.locked(func() { b.bans = append(b.bans, f) })
	return func() {
		b.trial.locked(func() { b.bans = slices.DeleteFunc(b.bans, func(other *incident) bool { return other == f }) })
	}
}

// banOf returns how a new connection from an address is turned away, or "". A full limit refuses it.
func (b *adoptedBroker) banOf(from netip.AddrPort) incidentKind {
	b.trial.mu.Lock()
	defer b.trial.mu.Unlock()
	if b.isDirect(from) {
		return ""
	}
	others := slices.DeleteFunc(slices.Clone(b.conns), func(c *acceptedConn) bool { return b.isDirect(c.from) || c.from == from })
	for _, f := range b.bans {
		switch {
		case f.Kind != brokerLimitsHub:
			return f.Kind
		case len(others) >= f.Room:
			return brokerRefusesHub
		}
	}
	return ""
}

// admits is the firewall in front of the broker. The packet is borrowed.
func (b *adoptedBroker) admits(packet []byte) bool {
	from, to, segment := dissect(packet)
	if to != b.trial.Broker.address() || segment.Flags()&(header.TCPFlagSyn|header.TCPFlagAck) != header.TCPFlagSyn {
		return true
	}
	if b.trial.Broker.DropsDirect && b.isDirect(from) {
		return false
	}
	switch b.banOf(from) {
	case brokerRefusesHub:
		b.machine.transmit(tcpsegment.Append(nil, to.Addr(), from.Addr(), &header.TCPFields{
			SrcPort: to.Port(), DstPort: from.Port(), AckNum: segment.SequenceNumber() + 1,
			DataOffset: header.TCPMinimumSize, Flags: header.TCPFlagRst | header.TCPFlagAck,
		}))
		return false
	case brokerDropsHub:
		return false
	}
	return true
}

// end closes a connection, unless the broker has done that.
func (b *adoptedBroker) end(c *acceptedConn, reason endReason) {
	t, sawBareFIN := b.trial, c.sawBareFIN()
	t.locked(func() {
		i := slices.Index(b.conns, c)
		if i < 0 {
			return
		}
		b.conns = slices.Delete(b.conns, i, i+1)
		if c.session == nil {
			t.anonymous = append(t.anonymous, span{c.accepted, b.w.now()})
			return
		}
		c.session.connectionEnd = connectionEnd{b.w.now(), reason, sawBareFIN}
		b.w.note("broker: %v", c.session)
	})
	c.tcpConn.Close()
}

func (b *adoptedBroker) serve(c *acceptedConn) {
	b.w.note("broker: accepts %v", c.from)
	b.awaitResumption()
	_ = c.SetReadDeadline(time.Now().Add(helloTimeout))
	switch ban := b.banOf(c.from); {
	case ban == brokerClosesHub, b.trial.isDuring(brokerRestartsBehindProxy):
		b.end(c, endedByNetwork)
	case ban == brokerIgnoresHub:
		_, err := io.Copy(io.Discard, c)
		b.end(c, reasonOf(err))
	default:
		b.end(c, b.talk(c))
	}
}

// talk serves a device, and returns why that has ended.
func (b *adoptedBroker) talk(c *acceptedConn) endReason {
	t := b.trial
	if t.Broker.SpeaksFirst {
		_, _ = io.WriteString(c, banner)
	}
	if t.Broker.TLS != noTLS {
		secured := b.secure(c)
		c.stream = secured
		if err := secured.Handshake(); err != nil {
			return reasonOf(err)
		}
		if b.turnsAway(c) {
			return endedByNetwork
		}
	}
	if t.Broker.SpeaksFirstInTLS {
		_, _ = io.WriteString(c.stream, banner)
	}
	first, err := c.readPacket()
	if err != nil {
		return reasonOf(err)
	}
	b.awaitResumption()
	if !b.logIn(c, first) {
		return endedByNetwork
	}
	_ = c.SetReadDeadline(time.Time{})
	if t.Broker.RefusesTunnel != noRefusal && !b.isDirect(c.from) {
		return b.refuse(c)
	}
	answer := packets.NewControlPacket(packets.Connack).(*packets.ConnackPacket)
	if t.Devices[c.session.attempt.device].Defect == hasWrongPassword {
		answer.ReturnCode = packets.ErrRefusedBadUsernameOrPassword
		c.send(answer)
		return endedByDenial
	}
	c.send(answer)
	return b.converse(c)
}

// refuse turns a login away because of its address.
func (b *adoptedBroker) refuse(c *acceptedConn) endReason {
	const lateClose = 3 * sec // RabbitMQ waits that long.
	how := b.trial.Broker.RefusesTunnel
	if how == refusesSilently {
		_, _ = io.Copy(io.Discard, c.stream)
		return endedByDenial
	}
	answer := packets.NewControlPacket(packets.Connack).(*packets.ConnackPacket)
	answer.ReturnCode = packets.ErrRefusedNotAuthorised
	c.send(answer)
	time.Sleep(onlyIf(how == refusesLate, lateClose))
	return endedByDenial
}

// logIn begins the session of a CONNECT, which takes over the device's previous one (MQTT 3.1.1 section 3.1.4).
func (b *adoptedBroker) logIn(c *acceptedConn, first packets.ControlPacket) (accepted bool) {
	t := b.trial
	connect, isConnect := first.(*packets.ConnectPacket)
	if !isConnect {
		b.w.find(wrongMessage, "the connection from %v begins with %v", c.from, first)
		return false
	}
	serial, err := strconv.Atoi(connect.Username)
	must(err)
	var previous *acceptedConn
	t.locked(func() {
		accepted = slices.Contains(b.conns, c)
		if !accepted {
			return
		}
		a := t.attempts[serial]
		s := &brokerSession{attempt: a, conn: c.mqttConn, from: c.from, isDirect: b.isDirect(c.from), hello: c.hello, began: b.w.now()}
		for _, other := range b.conns {
			if other.session != nil && other.session.attempt.device == a.device {
				previous, other.session.successor = other, s
			}
		}
		c.session, a.sessions, t.sessions = s, append(a.sessions, s), append(t.sessions, s)
		b.w.note("broker: attempt %d of device %d logs in from %v", a.serial, a.device, c.from)
	})
	if previous != nil {
		b.end(previous, endedByTakeover)
	}
	return accepted
}

// converse answers a device, and sends a subscriber the messages that become due.
func (b *adoptedBroker) converse(c *acceptedConn) endReason {
	t, a := b.trial, c.session.attempt
	spec := &t.Devices[a.device]
	ctx, cancel := context.WithCancel(b.w.ctx)
	defer cancel()
	next := 0
	for t.due(spec, next) < b.w.now() {
		next++
	}
	for received, heardAt := c.receive(ctx), b.w.now(); ; {
		expiry, messageDue := heardAt+spec.Keepalive*3/2, never
		if spec.Kind == subscribingDevice {
			messageDue = t.dueUnlessStopped(spec, next)
		}
		select {
		case <-ctx.Done():
			return endedByEndOfTest
		case r := <-received:
			b.awaitResumption()
			if r.err != nil {
				return endedByNetwork
			}
			heardAt = b.w.now()
			if b.handle(c, r.packet) {
				return endedByBye
			}
		case <-time.After(min(expiry, messageDue) - b.w.now()):
			if b.awaitResumption() {
				heardAt = b.w.now()
				continue
			}
			if b.w.now() >= expiry {
				return endedByTimeout
			}
			c.send(t.publication(a, next, 0))
			next++
		}
	}
}

// handle processes a packet of a device, and reports whether it is a DISCONNECT.
func (b *adoptedBroker) handle(c *acceptedConn, packet packets.ControlPacket) (isBye bool) {
	switch p := packet.(type) {
	case *packets.DisconnectPacket:
		return true
	case *packets.PingreqPacket:
		c.send(packets.NewControlPacket(packets.Pingresp))
	case *packets.PublishPacket:
		b.trial.noteArrival(c.session.attempt, p)
		if p.Qos > 0 {
			ack := packets.NewControlPacket(packets.Puback).(*packets.PubackPacket)
			ack.MessageID = p.MessageID
			c.send(ack)
		}
	default:
		b.w.find(wrongMessage, "%v in %v", packet, c.session)
	}
	return false
}
