package bridge

import (
	"cmp"
	"encoding/binary"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/base/mqttpacket"
)

// This file moves the packets of one connection. requests.go decides what happens to each message and subscription.
//
//	          +-- readSite --> backlog --> forward --+
//	mosquitto |       `-- acknowledgements, pings ---+--> central broker
//	          +<----------- readCentre --------------+

// localPongInterval is how often the relay sends mosquitto a PINGRESP while the backlog is full.
// It is less than half of the shortest keepalive that mosquitto can ask for.
const localPongInterval = 2 * time.Second

// A receiver is one of the two brokers, as the destination of the other's messages.
type receiver struct {
	*side
	flight *flight
	blame  *blame
	// maxPacket is the size of the largest packet that the broker accepts, or 0 if there is no limit.
	maxPacket   int
	lacksRetain bool
	// hasRejectedPacket is set if the broker has recently closed a connection because of a packet.
	hasRejectedPacket bool
	// lastAnswer describes the broker's latest answer to a message. Only the goroutine that reads from it uses this.
	lastAnswer verdict
}

func (to *receiver) isTooLarge(h mqttpacket.Header) bool {
	return to.maxPacket > 0 && h.Size() > to.maxPacket
}

// An observer is notified of what happens to the messages.
type observer interface {
	// settled reports that a message no longer waits in the site's queue.
	settled(message fingerprint)
	// refused reports what a broker does not accept. isDropped says whether a message is lost.
	refused(refusal status.BridgeRefusal, isDropped bool)
	// mistook reports that a message was discarded as the copy of a command, although it is probably a device's.
	mistook(topic string)
}

// A memory is what the relay keeps from one connection to the next.
type memory struct {
	retained               *retainedLog
	witness                *witness
	siteBlame, centreBlame blame
}

// A relay carries one connection of the bridge. The package comment lists what it changes.
type relay struct {
	*memory
	record       *Record
	observer     observer
	site, centre receiver
	backlog      *backlog
	queue        *side // queue reads and writes the backlog, where each packet is preceded by its arrival time.
	// backlogged counts the packets that readSite has begun to read, and forward has not finished.
	backlogged atomic.Int64

	// login sets these fields.
	level       uint8
	terms       terms
	inflight    status.BridgeInflight
	connectedAt time.Time
	// firstCrossing is the serial number that the first new entry in retained gets during this connection.
	firstCrossing uint64
	// identifiesSubscriptions is set if the relay gives each subscription an identifier (duplicates.go).
	identifiesSubscriptions bool
	// prompter is nil unless the site's broker needs one.
	prompter *prompter

	// expectsState is set until mosquitto has published the bridge's connection state. Only forward uses it.
	expectsState bool
	// held has each topic's latest crossing from before this connection, until the site publishes on that topic. Only
	// forward uses it.
	held map[fingerprint]crossing
	// mistaken has the messages in retained that have already been counted as dropped. Only forward uses it.
	mistaken map[fingerprint]bool
	// returned holds the topics on which the central broker has sent a device's own message back.
	// Only readCentre uses it.
	returned map[fingerprint]bool
	// Only forward uses siteRuns, and only readCentre uses centreRuns.
	siteRuns, centreRuns runs
	// hasCaughtUp is set once both brokers have sent the retained messages that they repeat on a new connection.
	hasCaughtUp atomic.Bool
}

// newRelay returns a relay between the site's broker and the central broker.
// The CONNECT has already been read from site.
func newRelay(record *Record, m *memory, o observer, site *side, centre net.Conn) *relay {
	r := &relay{memory: m, record: record, observer: o, backlog: newBacklog()}
	r.mistaken = map[fingerprint]bool{}
	r.returned = map[fingerprint]bool{}
	r.site = receiver{side: site, blame: &m.siteBlame}
	r.centre = receiver{side: newSide(centre), blame: &m.centreBlame}
	r.queue = newSide(r.backlog)
	r.site.feeds = r.queue
	r.queue.feeds = r.centre.side
	r.centre.feeds = r.site.side
	return r
}

func (r *relay) isLevel5() bool { return r.level == mqttpacket.Level5 }

func (r *relay) isIdle() bool {
	return r.backlogged.Load() == 0 && r.centre.flight.load().oldest.IsZero()
}

// run carries packets until either connection ends. The function stop must close both connections.
// run returns no error, because the brokers log the cause.
func (r *relay) run(stop func()) {
	ended := make(chan struct{})
	endBacklog := func() {
		r.backlog.close()
		r.centre.flight.close()
	}
	var all sync.WaitGroup
	all.Go(func() {
		_ = r.readSite()
		r.queue.send(nil)
		endBacklog() // Packets that need no room in the flight, such as a DISCONNECT, are still sent.
	})
	all.Go(func() {
		_ = r.forward()
		r.centre.send(nil)
		stop()
	})
	if r.prompter != nil {
		all.Go(func() { r.prompter.run(ended, r.site.side, r.isIdle) })
	}
	err := r.readCentre()
	if hasCentreEnded := r.centre.flight.isOpen(); hasCentreEnded { // The site's end closes the flight first.
		r.noteCentresEnd(err)
	}
	r.site.send(nil)
	stop()
	endBacklog()
	close(ended)
	all.Wait()
}

// readSite reads the site's packets. It sends acknowledgements and pings to the central broker at once, and puts the
// other packets into the backlog.
func (r *relay) readSite() error {
	for {
		h, err := mqttpacket.ReadHeader(r.site.r)
		if err != nil {
			return err
		}
		var packet []byte
		switch h.Type {
		case mqttpacket.PUBACK, mqttpacket.PUBREC, mqttpacket.PUBCOMP:
			packet, err = r.readAnswer(&r.site, h)
		case mqttpacket.PINGREQ, mqttpacket.PUBREL:
			packet, err = readPacket(r.site.side, h)
		case mqttpacket.PINGRESP:
			_, err = r.site.r.Discard(h.Length)
			r.prompter.notePong(r.site.r.Buffered() == 0)
		case mqttpacket.DISCONNECT:
			// After a failure, the central broker must publish the will, which most DISCONNECTs would prevent.
			if code := r.readDisconnect(&r.site, h); code < mqttpacket.FirstFailure {
				r.queue.send(mqttpacket.Append(r.appendTime(nil), mqttpacket.DISCONNECT, 0, appendCode(nil, code)...))
			}
			return nil
		default:
			r.backlogged.Add(1)
			if isUnqueued(h) {
				r.queue.send(nil)
				r.backlog.admit(h.Size())
			}
			err = r.site.pass(mqttpacket.AppendHeader(r.appendTime(nil), h), h.Length)
		}
		if err != nil {
			return err
		}
		if packet != nil {
			r.centre.send(packet)
		}
	}
}

func isUnqueued(h mqttpacket.Header) bool { return h.Type == mqttpacket.PUBLISH && h.QoS() == 0 }

func (r *relay) appendTime(dst []byte) []byte {
	return binary.AppendUvarint(dst, uint64(time.Since(r.connectedAt)))
}

// forward sends the backlog to the central broker.
func (r *relay) forward() error {
	for {
		arrival, err := binary.ReadUvarint(r.queue.r)
		if err != nil {
			return err
		}
		h, err := mqttpacket.ReadHeader(r.queue.r)
		if isUnqueued(h) {
			r.backlog.release(h.Size())
		}
		switch {
		case err != nil:
		case h.Type == mqttpacket.PUBLISH:
			err = r.forwardMessage(h, r.connectedAt.Add(time.Duration(arrival)))
		case (h.Type == mqttpacket.SUBSCRIBE || h.Type == mqttpacket.UNSUBSCRIBE) && r.isLevel5():
			err = r.forwardSubscription(h)
		default:
			err = r.queue.pass(mqttpacket.AppendHeader(nil, h), h.Length)
		}
		if err != nil {
			return err
		}
		r.backlogged.Add(-1)
		r.prompter.owe(0)
	}
}

// readCentre carries the central broker's packets to the site.
func (r *relay) readCentre() error {
	for lastPongAt := time.Now(); ; {
		h, err := mqttpacket.ReadHeader(r.centre.r)
		if err != nil {
			return err
		}
		// While the backlog is full, the relay cannot read mosquitto's pings. It therefore sends PINGRESPs itself,
		// for as long as packets arrive from the central broker.
		if time.Since(lastPongAt) >= localPongInterval && r.backlog.isFull() {
			lastPongAt = time.Now()
			r.site.send(mqttpacket.Append(nil, mqttpacket.PINGRESP, 0))
		}
		var packet []byte
		switch h.Type {
		case mqttpacket.PUBLISH:
			err = r.passCommand(h)
		case mqttpacket.PUBACK, mqttpacket.PUBREC, mqttpacket.PUBCOMP, mqttpacket.SUBACK, mqttpacket.UNSUBACK:
			packet, err = r.readAnswer(&r.centre, h)
		case mqttpacket.DISCONNECT:
			// If mosquitto got this packet, it would assume an orderly end, and keep reporting the bridge as connected.
			r.readDisconnect(&r.centre, h)
			return nil
		default:
			err = r.centre.pass(mqttpacket.AppendHeader(nil, h), h.Length)
		}
		if err = cmp.Or(err, r.centre.pass(packet, 0)); err != nil {
			return err
		}
	}
}

func readPacket(from *side, h mqttpacket.Header) ([]byte, error) {
	body, err := mqttpacket.ReadBody(from.r, h)
	return mqttpacket.Append(nil, h.Type, h.Flags, body...), err
}

// readDisconnect returns the reason code of a DISCONNECT, and records it in the broker's blame.
func (r *relay) readDisconnect(from *receiver, h mqttpacket.Header) (code uint8) {
	if body, _ := mqttpacket.ReadBody(from.r, h); len(body) > 0 { // The connection ends in any case.
		code = body[0]
	}
	from.blame.noteDisconnect(time.Now(), code, from.flight.unanswered())
	return code
}

// readAnswer reads a broker's answer to a request, and returns the packet for the other broker, or nil.
func (r *relay) readAnswer(from *receiver, h mqttpacket.Header) ([]byte, error) {
	body, err := mqttpacket.ReadBody(from.r, h)
	if err != nil || len(body) < 2 {
		return nil, cmp.Or(err, mqttpacket.ErrMalformed)
	}
	var code uint8
	if len(body) > 2 {
		code = body[2]
	}
	q := request{id: binary.BigEndian.Uint16(body)}
	if h.Type == mqttpacket.PUBREC && code < mqttpacket.FirstFailure { // The exchange goes on.
		return appendAnswer(nil, h.Type, q, code), nil
	}
	isSubscription := h.Type == mqttpacket.SUBACK || h.Type == mqttpacket.UNSUBACK
	settled, isKnown := from.flight.settle(q.id, isSubscription)
	if isKnown {
		q = settled
		from.blame.clear(q, code)
	}
	if isKnown && !isSubscription {
		from.lastAnswer = verdict{culprit{key: q.key, code: code, at: time.Now()}, q.isRetained}
	}
	switch {
	case isSubscription:
		return mqttpacket.Append(nil, h.Type, h.Flags, body...), nil
	case h.Type == mqttpacket.PUBCOMP:
		code = 0 // The only other code of a PUBCOMP says that the exchange has already ended.
	case code >= mqttpacket.FirstFailure && (code == codeTooLarge || from == &r.site):
		// Package logins reports the other failures.
		r.report(from, q, code, true)
	}
	if q.isRaised { // The site's broker has sent the message at QoS 0.
		r.prompter.owe(0)
		return nil, nil
	}
	if from == &r.centre {
		r.witness.settle(q.message)
		r.observer.settled(q.message)
		r.prompter.noteAnswer(q.id)
	}
	packet := appendAnswer(nil, h.Type, q, code)
	for _, id := range q.duplicates {
		packet = appendAnswer(packet, mqttpacket.PUBACK, request{id: id}, code)
	}
	return packet, nil
}

// appendAnswer appends the answer to a message, in the simplest form that says whether the message has failed.
// mosquitto sends codes that are invalid in an answer, such as codeTooLarge, and some of its releases close the
// connection when they receive one (section 3.4.2.1).
//
// The message with the bridge's connection state gets no answer, because mosquitto does not count it as in flight. On
// such an answer, mosquitto 2.1 would delete any queued message with the same identifier, and 2.0.12 and earlier would
// let the next new message overtake the queue.
func appendAnswer(dst []byte, t mqttpacket.Type, q request, code uint8) []byte {
	if q.isState {
		return dst
	}
	body := binary.BigEndian.AppendUint16(nil, q.id)
	if code >= mqttpacket.FirstFailure {
		body = append(body, codeImplementation)
	}
	return mqttpacket.Append(dst, t, 0, body...)
}

// appendCode appends a reason code, unless it is the one for success, which may be left out.
func appendCode(dst []byte, code uint8) []byte {
	if code == 0 {
		return dst
	}
	return append(dst, code)
}
