//go:build linux

package simulate

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"
)

// An adoptedDevice is a device in one run. Only its own goroutine uses its fields.
type adoptedDevice struct {
	*deviceSpec
	trial        *adoptionTrial
	w            *world
	number       int
	machine      *machine
	dials        int   // dials counts the attempts since the device has booted.
	next         int   // next is the number of the next message that is due.
	unacked      []int // unacked lists the messages that await their PUBACK.
	sessionCache tls.ClientSessionCache
}

// longestBackoff is Paho's longest pause between two attempts.
const longestBackoff = 2 * minute

func (d *adoptedDevice) boot() {
	if d.machine != nil {
		d.machine.powerOff()
	}
	d.machine, d.dials = d.w.sites[0].lan.boot(lanAddr(0, d.number, d.trial.Broker.IPv6)), 0
}

// run returns when ctx has ended. The device's machine stays on.
func (d *adoptedDevice) run(ctx context.Context) {
	if d.Kind == sleepingDevice {
		for ; sleep(ctx, d.nextDue()-d.w.now()) && d.nextDue() != never; d.next++ {
			d.wake(ctx)
		}
		return
	}
	d.w.sleepUntil(d.Begin)
	for pause := time.Duration(0); sleep(ctx, pause); {
		if a := d.try(ctx); a.served == 0 && d.BacksOff {
			pause = min(max(2*pause, d.Retry), longestBackoff)
		} else {
			pause = d.Retry
		}
	}
}

// nextDue returns the time of the device's next message, or never.
func (d *adoptedDevice) nextDue() time.Duration {
	return d.trial.dueUnlessStopped(d.deviceSpec, d.next)
}

// wake tries to deliver a sleeper's message.
func (d *adoptedDevice) wake(ctx context.Context) {
	if d.Reboots {
		d.boot()
	}
	for n, pause := 0, time.Duration(0); n < d.Tries && sleep(ctx, pause); n, pause = n+1, d.Retry {
		if d.try(ctx).served != 0 {
			return
		}
	}
}

// try makes one attempt, and returns when its connection has ended.
func (d *adoptedDevice) try(ctx context.Context) *deviceAttempt {
	t := d.trial
	a := &deviceAttempt{
		device: d.number, began: d.w.now(), sent: map[int]time.Duration{}, arrived: map[int]time.Duration{},
		from: netip.AddrPortFrom(d.machine.addrs[0], firstPortOf(d.number)+uint16(d.dials%portsPerDevice)),
	}
	d.dials++
	t.locked(func() { a.serial, t.attempts = len(t.attempts), append(t.attempts, a) })
	d.w.note("device %d, attempt %d: dials from %v", d.number, a.serial, a.from)
	end := d.use(ctx, a)
	if ctx.Err() != nil {
		end.reason = endedByEndOfTest
	}
	end.ended = d.w.now()
	t.locked(func() { a.connectionEnd = end })
	d.w.note("%v", a)
	return a
}

// use connects, and has the device's conversation with the broker.
func (d *adoptedDevice) use(ctx context.Context, a *deviceAttempt) connectionEnd {
	deadline := time.Now().Add(d.Timeout)
	dialling, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	conn, err := d.machine.dialFrom(dialling, a.from.Port(), d.trial.Broker.address())
	if err != nil {
		return connectionEnd{reason: reasonOf(err)}
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	d.w.note("device %d, attempt %d: connected", d.number, a.serial)
	c := newMQTTConn(d.machine, a.from, conn)
	d.trial.locked(func() { a.conn = c })
	_ = c.SetReadDeadline(deadline)
	isInspected := d.trial.isInspecting()
	err = d.logIn(c, a)
	if err == nil && (isInspected || !d.isHasty()) {
		err = d.awaitWelcome(c, a)
	}
	switch {
	case err != nil:
	case d.Kind == sleepingDevice:
		err = d.report(c, a, isInspected)
	default:
		err = d.converse(ctx, c, a)
	}
	if err != nil {
		d.w.note("device %d, attempt %d: %v", d.number, a.serial, err)
		if d.Firmware == closesLikeJava {
			sendPaddedAlerts(c)
		}
		return connectionEnd{reason: reasonOf(err), sawBareFIN: c.sawBareFIN()}
	}
	return connectionEnd{reason: endedByBye}
}

// logIn returns once the device has sent its CONNECT.
func (d *adoptedDevice) logIn(c *mqttConn, a *deviceAttempt) error {
	if d.trial.Broker.SpeaksFirst {
		if err := d.readBanner(c, a); err != nil {
			return err
		}
	}
	if d.trial.Broker.TLS != noTLS {
		secured := d.secure(c, a)
		c.stream = secured
		if err := secured.Handshake(); err != nil {
			return err
		}
	}
	switch {
	case d.Defect == resetsAtOnce:
		time.Sleep(10 * ms) // The reset must not discard the end of the handshake.
		c.ep.Abort()
		return errFirmware
	case d.Defect == checksPort, d.Firmware == rejectsAfterHandshake && !d.trial.hasReachedBroker(a):
		return errFirmware
	case d.trial.Broker.SpeaksFirstInTLS:
		if err := d.readBanner(c, a); err != nil {
			return err
		}
	}
	flight := []packets.ControlPacket{d.connectPacket(a)}
	switch {
	case d.Pipelines && d.Kind == sleepingDevice:
		flight = append(flight, d.trial.publication(a, d.next, d.QoS))
	case d.Pipelines:
		flight = append(flight, d.trial.publication(a, birth, 0))
	}
	c.send(flight...)
	return nil
}

func (d *adoptedDevice) readBanner(c *mqttConn, a *deviceAttempt) error {
	got := make([]byte, len(banner))
	_, err := io.ReadFull(c.stream, got)
	if err == nil && string(got) != banner {
		d.w.find(wrongMessage, "the banner %q on %v", got, a)
	}
	return err
}

// awaitWelcome returns once the broker has accepted the device.
func (d *adoptedDevice) awaitWelcome(c *mqttConn, a *deviceAttempt) error {
	answer, err := d.expect(c, a, packets.Connack)
	if err != nil {
		return err
	}
	if connack, ok := answer.(*packets.ConnackPacket); ok && connack.ReturnCode != packets.Accepted {
		return errFirmware
	}
	return d.checkFirstRecords(a)
}

func (d *adoptedDevice) connectPacket(a *deviceAttempt) packets.ControlPacket {
	p := packets.NewControlPacket(packets.Connect).(*packets.ConnectPacket)
	p.ProtocolName, p.ProtocolVersion, p.CleanSession = "MQTT", 4, true
	p.ClientIdentifier, p.Keepalive = fmt.Sprint("device", d.number), uint16(d.Keepalive/sec)
	p.WillFlag, p.WillTopic, p.WillMessage = true, "state", []byte("offline")
	p.UsernameFlag, p.Username = true, strconv.Itoa(a.serial)
	return p
}

// expect reads a packet, which must have the given type.
func (d *adoptedDevice) expect(c *mqttConn, a *deviceAttempt, packetType byte) (packets.ControlPacket, error) {
	got, err := c.readPacket()
	if want := packets.NewControlPacket(packetType); err == nil && fmt.Sprintf("%T", got) != fmt.Sprintf("%T", want) {
		d.w.find(wrongMessage, "%v instead of a %T on %v", got, want, a)
	}
	return got, err
}

func (d *adoptedDevice) noteServed(a *deviceAttempt) {
	d.trial.locked(func() { a.served = d.w.now() })
}

// report delivers a sleeper's message, and disconnects. For an inspection it also pings.
func (d *adoptedDevice) report(c *mqttConn, a *deviceAttempt, isInspected bool) error {
	if !d.Pipelines {
		c.send(d.trial.publication(a, d.next, d.QoS))
	}
	if d.QoS > 0 {
		_ = c.SetReadDeadline(time.Now().Add(d.Timeout))
		if _, err := d.expect(c, a, packets.Puback); err != nil {
			return err
		}
	}
	for pings := isInspected; pings; {
		pingedAt := d.w.now()
		_ = c.SetReadDeadline(time.Now().Add(d.Keepalive))
		c.send(packets.NewControlPacket(packets.Pingreq))
		if _, err := d.expect(c, a, packets.Pingresp); err != nil {
			return err
		}
		pings = d.trial.notePong(a, pingedAt)
	}
	d.noteServed(a)
	c.send(packets.NewControlPacket(packets.Disconnect))
	c.stream.Close()
	return nil
}

// converse keeps a session until it fails. Like Paho, the device pings if either direction has been idle.
func (d *adoptedDevice) converse(ctx context.Context, c *mqttConn, a *deviceAttempt) error {
	d.noteServed(a)
	_ = c.SetReadDeadline(time.Time{})
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, n := range d.unacked {
		c.send(d.trial.publication(a, n, d.QoS))
	}
	for d.QoS == 0 && d.nextDue() < d.w.now() { // The messages were dropped while there was no connection.
		d.next++
	}
	received := c.receive(ctx)
	sentAt, heardAt, pongDue := d.w.now(), d.w.now(), never
	ping := func() {
		sentAt, pongDue = d.w.now(), d.w.now()+d.Keepalive
		c.send(packets.NewControlPacket(packets.Pingreq))
	}
	for inspection := d.trial.inspection; ; {
		pingDue, messageDue := min(sentAt, heardAt)+d.Keepalive, never
		if pongDue != never {
			pingDue = never
		}
		if d.Kind == publishingDevice {
			messageDue = d.nextDue()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-inspection:
			inspection = nil
			if pongDue == never {
				ping()
			}
		case r := <-received:
			if r.err != nil {
				return r.err
			}
			heardAt = d.w.now()
			if d.handle(a, r.packet) {
				pingsAgain := d.trial.notePong(a, pongDue-d.Keepalive)
				pongDue = never
				if pingsAgain {
					ping()
				}
			}
		case <-time.After(min(pingDue, pongDue, messageDue) - d.w.now()):
			sentAt = d.w.now()
			switch {
			case sentAt >= pongDue:
				return context.DeadlineExceeded
			case sentAt >= pingDue:
				ping()
			default:
				d.publish(c, a)
			}
		}
	}
}

func (d *adoptedDevice) publish(c *mqttConn, a *deviceAttempt) {
	if d.QoS > 0 {
		d.unacked = append(d.unacked, d.next)
	}
	c.send(d.trial.publication(a, d.next, d.QoS))
	d.next++
}

// handle processes a packet of the broker, and reports whether it answers a ping.
func (d *adoptedDevice) handle(a *deviceAttempt, packet packets.ControlPacket) (isPong bool) {
	switch p := packet.(type) {
	case *packets.PingrespPacket:
		return true
	case *packets.PublishPacket:
		d.trial.noteArrival(a, p)
	case *packets.PubackPacket:
		d.unacked = slices.DeleteFunc(d.unacked, func(n int) bool { return n == int(p.MessageID)-1 })
	default:
		d.w.find(wrongMessage, "%v on %v", packet, a)
	}
	return false
}
