package bridge

import (
	"encoding/binary"
	"io"
	"strings"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/base/mqttpacket"
)

// This file decides what the relay does with each message and subscription. Sections are those of MQTT 5.0.

const (
	// maxTopic limits the topics in reports.
	maxTopic = 80
	// Once the flight has had room for catchUpTime, the relay assumes that mosquitto's queue holds no
	// more repeated retained messages.
	catchUpTime = time.Minute
)

func newRequest(p mqttpacket.Publish) request {
	message := fingerprintOf(p)
	return request{
		id:         p.ID,
		isRetained: p.Header().IsRetained(),
		message:    message,
		key:        message + fingerprint(len(p.Properties)),
		topic:      cutTopic(p.Topic),
		size:       p.Header().Size(),
	}
}

func cutTopic(topic string) string { return strings.Clone(topic[:min(len(topic), maxTopic)]) }

// forwardMessage handles a message of the site, which has waited in the backlog since its arrival.
func (r *relay) forwardMessage(h mqttpacket.Header, arrival time.Time) error {
	p, err := mqttpacket.ReadPublish(r.queue.r, h, r.level)
	if err != nil {
		return err
	}
	q := newRequest(p)
	q.isState = r.expectsState
	r.expectsState = false
	if r.isDuplicateMessage(p, q) {
		return r.centre.skipDuplicate(r.queue, r.site.side, p, q)
	}
	if r.isReturning(p, q, fromCentre) {
		return r.discardCopy(p, q)
	}
	if code := r.object(&r.centre, p, &q); code != 0 {
		return r.discardMessage(p, q, code)
	}
	r.pace(&p, &q)
	if !r.centre.flight.await(q, func() { r.centre.send(nil) }) {
		return io.ErrClosedPipe
	}
	hasExpired := age(p, time.Since(arrival))
	if hasExpired {
		return r.discardMessage(p, q, codeImplementation)
	}
	if h.IsRetained() && mqttpacket.AnyCovers(r.record.In, p.Topic) {
		r.retained.note(p, q.message, fromSite)
		delete(r.held, topicOf(p))
	}
	if !r.terms.lacksQoS1 || h.QoS() == 0 {
		return r.centre.take(r.queue, p, q)
	}
	// The message crosses at QoS 0, so nothing confirms its delivery. mosquitto therefore gets a failure code,
	// which also makes it delete the message.
	r.report(&r.centre, q, codeNoQoS, false)
	p.Flags &^= mqttpacket.FlagsQoS | mqttpacket.FlagDup
	if err := r.centre.take(r.queue, p, q); err != nil {
		return err
	}
	if !r.centre.send(nil) {
		return io.ErrClosedPipe
	}
	r.answerSite(h, q, codeNoQoS)
	return nil
}

// passCommand handles a message from the central broker. It never waits for the site's answers,
// which may be stuck behind a full backlog. A suspect need not be sent alone in this direction,
// because mosquitto answers each packet before it reads the next.
func (r *relay) passCommand(h mqttpacket.Header) error {
	p, err := mqttpacket.ReadPublish(r.centre.r, h, r.level)
	if err != nil {
		return err
	}
	q := newRequest(p)
	if r.isDuplicateCommand(&p, q) {
		return r.site.skipDuplicate(r.centre.side, r.centre.side, p, q)
	}
	if code := r.object(&r.site, p, &q); code != 0 {
		if _, err := r.centre.r.Discard(p.Unread); err != nil {
			return err
		}
		answer(r.centre.side, h, q, code)
		return nil
	}
	// The bridge's subscription brings a device's own retained message back to the site,
	// where it must not replace a newer one.
	switch topic := topicOf(p); {
	case r.isReturning(p, q, fromSite) && !r.returned[topic]:
		r.returned[topic] = true
		p.Flags &^= mqttpacket.FlagRetain
	case h.IsRetained():
		r.retained.note(p, q.message, fromCentre)
		r.witness.expect(time.Now(), q.message)
	}
	return r.site.take(r.centre.side, p, q)
}

// isReturning reports whether a broker is repeating a retained message that came from origin during an earlier
// connection.
func (r *relay) isReturning(p mqttpacket.Publish, q request, origin origin) bool {
	return p.Header().IsRetained() && !r.hasCaughtUp.Load() && r.retained.hasCome(q.message, origin, r.firstCrossing)
}

// object returns the reason code with which a message must be refused, or 0. It marks q if the message is a suspect.
func (r *relay) object(to *receiver, p mqttpacket.Publish, q *request) uint8 {
	now := time.Now()
	code, isSuspect := to.blame.judge(now, q.key)
	switch h := p.Header(); {
	case to.isTooLarge(h):
		code = codeTooLarge
	case h.QoS() == 0 && to.hasRejectedPacket && (now.Sub(r.connectedAt) < replayTime || to.flight.hasSuspect()):
		// A message at QoS 0 gets no answer, so if it ended the connection, the relay would blame another message.
		// If it is retained, each new connection repeats it.
		return codeImplementation
	}
	if code != 0 {
		r.report(to, *q, code, true)
	}
	q.isSuspect = isSuspect
	return code
}

// take sends a message to the broker. The rest of the payload is read from the side from.
func (to *receiver) take(from *side, p mqttpacket.Publish, q request) error {
	switch h := p.Header(); {
	case h.QoS() > 0:
		to.flight.add(q)
	case h.IsRetained():
		to.flight.addRetained(q)
	}
	if to.lacksRetain {
		p.Flags &^= mqttpacket.FlagRetain
	}
	return from.pass(mqttpacket.AppendPublish(nil, p), p.Unread)
}

// age subtracts the time that a message has waited from its expiry interval, and reports whether the message
// has expired (section 3.3.2.3.3).
func age(p mqttpacket.Publish, waited time.Duration) bool {
	seconds := uint32(waited / time.Second)
	if seconds == 0 {
		return false
	}
	// A malformed list is left for the central broker to reject.
	properties, _, _ := mqttpacket.ParseProperties(p.Properties)
	interval := properties.Number(mqttpacket.MessageExpiry)
	if interval > seconds {
		binary.BigEndian.PutUint32(properties.Value(mqttpacket.MessageExpiry), interval-seconds)
	}
	return interval != 0 && interval <= seconds
}

// discardCopy discards a retained message of the site that equals an earlier command. mosquitto repeats only the latest
// message of a topic, so any other message is probably a device's, and counts as dropped once. A message also counts as
// dropped each time that the witness has seen a device publish it.
func (r *relay) discardCopy(p mqttpacket.Publish, q request) error {
	isWitnessed := r.witness.settle(q.message)
	isRepetition := r.held[topicOf(p)].message == q.message || r.mistaken[q.message]
	if isWitnessed || !isRepetition {
		r.mistaken[q.message] = true
		r.observer.mistook(q.topic)
	}
	return r.discardMessage(p, q, 0) // The central broker has had this message, so this answer confirms nothing new.
}

// discardMessage skips a message of the site, and answers it with a code.
func (r *relay) discardMessage(p mqttpacket.Publish, q request, code uint8) error {
	if _, err := r.queue.r.Discard(p.Unread); err != nil {
		return err
	}
	r.answerSite(p.Header(), q, code)
	return nil
}

func (r *relay) answerSite(h mqttpacket.Header, q request, code uint8) {
	if q.isRaised {
		return
	}
	if h.QoS() > 0 {
		r.observer.settled(q.message)
		r.prompter.noteAnswer(q.id)
	}
	answer(r.site.side, h, q, code)
}

// answer sends the answer that a message's QoS calls for.
func answer(sender *side, h mqttpacket.Header, q request, code uint8) {
	switch h.QoS() {
	case 0:
	case 1:
		sender.send(appendAnswer(nil, mqttpacket.PUBACK, q, code))
	default:
		// Only a failure ends the exchange here.
		sender.send(appendAnswer(nil, mqttpacket.PUBREC, q, codeImplementation))
	}
}

// forwardSubscription handles a SUBSCRIBE or an UNSUBSCRIBE of MQTT 5. The relay refuses a request that would make the
// central broker close the connection.
func (r *relay) forwardSubscription(h mqttpacket.Header) error {
	body, err := mqttpacket.ReadBody(r.queue.r, h)
	if err != nil {
		return err
	}
	s, err := mqttpacket.ParseSubscribe(h.Type, body)
	if err != nil { // mosquitto does not send such a packet, so it is left for the central broker to judge.
		return r.queue.pass(mqttpacket.Append(nil, h.Type, h.Flags, body...), 0)
	}
	q := request{
		id:             s.ID,
		isSubscription: true,
		key:            sum([]byte(s.Filter)) + fingerprint(h.Type),
		topic:          cutTopic(s.Filter),
	}
	code, isSuspect := r.centre.blame.judge(time.Now(), q.key)
	isShared := strings.HasPrefix(s.Filter, "$share/")
	switch {
	case isShared && r.terms.lacksSharing:
		code = codeNoSharing
	case strings.ContainsAny(s.Filter, "+#") && r.terms.lacksWildcards:
		code = codeNoWildcards
	case r.centre.isTooLarge(h):
		code = codeTooLarge
	case isShared && s.Options != nil:
		// mosquitto sets this option on every filter, but it is a protocol error here (section 3.8.3.1).
		*s.Options &^= mqttpacket.NoLocal
	}
	if code != 0 {
		const noProperties = 0
		answer := mqttpacket.UNSUBACK
		if h.Type == mqttpacket.SUBSCRIBE {
			answer = mqttpacket.SUBACK
			r.report(&r.centre, q, code, false)
		}
		r.site.send(mqttpacket.Append(nil, answer, 0, body[0], body[1], noProperties, codeImplementation))
		return nil
	}
	q.isSuspect = isSuspect
	if !r.centre.flight.await(q, func() { r.centre.send(nil) }) {
		return io.ErrClosedPipe
	}
	r.centre.flight.add(q)
	if h.Type == mqttpacket.SUBSCRIBE && r.identifiesSubscriptions {
		body = withSubscriptionID(body, s.Filter)
	}
	return r.queue.pass(mqttpacket.Append(nil, h.Type, h.Flags, body...), 0)
}

func (r *relay) report(by *receiver, q request, code uint8, isDropped bool) {
	r.observer.refused(status.BridgeRefusal{
		Code:           code,
		Topic:          q.topic,
		IsCommand:      by == &r.site,
		IsSubscription: q.isSubscription,
	}, isDropped)
}

// evidence returns the state of the connection. It must be called every few seconds.
func (r *relay) evidence(now time.Time) (Connection, load) {
	l := r.centre.flight.load()
	if now.Sub(r.connectedAt) >= catchUpTime && now.Sub(l.fullAt) >= catchUpTime && r.backlogged.Load() == 0 {
		r.hasCaughtUp.Store(true)
		r.centreBlame.forgetHangUps()
	}
	switch {
	case now.Sub(l.fullAt) < copyLag:
		return Full, l
	case !l.oldest.IsZero():
		return Busy, l
	}
	return Idle, l
}
