package bridge

import (
	"slices"
	"time"

	"sheaf/internal/base/mqttpacket"
)

// This file finds the message at which the central broker hangs up, which means that it closes the connection without a
// DISCONNECT. mosquitto 2.0.20, for example, does so after each message that it refuses, if max_queued_messages is 0.
// That can block the queue in two ways:
//
//   - If later packets are unread, the broker's kernel resets the connection, and discards the answers that it has
//     yet to send. The site's broker then repeats the same messages on the next connection.
//   - If the message is retained, the site's broker queues another copy for each connection.
//
// A crash of the broker or a restart of the hub looks the same. One hang-up therefore changes nothing, and no message
// is dropped unless the broker has refused it. A broker cannot refuse a message at QoS 0, so the relay raises the
// likeliest retained one to QoS 1.

const (
	// A message is paced or raised once it has been unanswered at pacingHangUps hang-ups in a row.
	pacingHangUps = 2
	// closeLag is how soon after a refusal the connection must end for that refusal to count as the cause.
	closeLag = 2 * time.Second
	// raisedID is the packet identifier of a raised message. Any would do, because no other request is in flight.
	raisedID = 0xffff
)

// A verdict is a broker's answer to a message.
type verdict struct {
	culprit
	isRetained bool
}

// A delivery identifies one queued message across connections. Its copies have other packet identifiers.
type delivery struct {
	id  uint16
	key fingerprint
}

func (q request) delivery() delivery {
	if q.isRaised {
		return delivery{key: q.key}
	}
	return delivery{q.id, q.key}
}

// pace prepares a message, if the central broker may have hung up at it. One at QoS 0 is raised to QoS 1 and sent alone,
// so that the broker answers it. The site's broker does not get that answer. The copy of a refused message is also sent
// alone, which spares a second search.
func (r *relay) pace(p *mqttpacket.Publish, q *request) {
	q.wasRefused = r.centreBlame.hasRefused(*q)
	if !q.wasRefused && !r.centreBlame.needsPacing(*q) {
		return
	}
	if p.Header().QoS() > 0 {
		q.isPaced = true
		return
	}

	raised := *p
	raised.Flags |= mqttpacket.FlagQoS1
	raised.ID = raisedID
	if r.terms.lacksQoS1 || r.centre.isTooLarge(raised.Header()) {
		return
	}
	*p = raised
	q.id = raisedID
	q.isRaised = true
}

// noteCentresEnd records how the central broker has ended the connection. err is the result of readCentre.
func (r *relay) noteCentresEnd(err error) {
	now := time.Now()
	answer := r.centre.lastAnswer
	isRefusal := blamesPacket(answer.code) && now.Sub(answer.at) < closeLag
	if isRefusal && answer.isRetained { // The site's broker repeats no other refused message.
		r.centreBlame.noteFatalRefusal(answer.culprit)
	}
	if hasDisconnected := err == nil; hasDisconnected { // No answer before the DISCONNECT was lost.
		return
	}

	requests := r.centre.flight.unanswered()
	// Of the messages at QoS 0, the largest one is the likeliest cause.
	q, exists := r.centre.flight.unconfirmed()
	isLargest := exists && !slices.ContainsFunc(requests, func(other request) bool { return other.size >= q.size })
	if isLargest && !isRefusal && now.Sub(q.sentAt) < catchUpTime {
		requests = append(requests, q)
	}
	r.centreBlame.noteHangUp(requests)
}

// noteFatalRefusal records that the broker has refused a retained message and has then closed the connection. The first
// time proves nothing, because the broker may have restarted with a correction, and would then accept the next copy.
func (b *blame) noteFatalRefusal(c culprit) {
	b.mu.Lock()
	defer b.mu.Unlock()
	c.isProvisional = true
	if slices.Contains(b.refused, c.key) {
		b.convict(c)
		return
	}
	b.refused = append(b.refused, c.key)
	b.refused = b.refused[max(len(b.refused)-maxCulprits, 0):]
}

// noteHangUp records the requests that may have made the broker hang up.
func (b *blame) noteHangUp(requests []request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := b.hangUps
	b.hangUps = make(map[delivery]int, len(requests))
	for _, q := range requests {
		b.hangUps[q.delivery()] = before[q.delivery()] + 1
	}
}

// needsPacing reports whether a message must be paced (see [flight]) or raised.
func (b *blame) needsPacing(q request) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.hangUps[q.delivery()] >= pacingHangUps
}

// hasRefused reports whether the broker has closed a connection after refusing a copy of a message.
func (b *blame) hasRefused(q request) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Contains(b.refused, q.key)
}

// forgetHangUps is called once a connection has caught up, and no more copies follow. A message that has caused a
// hang-up then gets another chance, because the broker may have been corrected.
func (b *blame) forgetHangUps() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hangUps = nil
	b.refused = nil
	b.culprits = slices.DeleteFunc(b.culprits, func(c culprit) bool { return c.isProvisional })
}
