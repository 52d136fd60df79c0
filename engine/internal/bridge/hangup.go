package bridge

import (
	"slices"
	"time"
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
// at QoS 1 or 2 is dropped unless the broker has refused it.

const (
	// A message is paced once it has been unanswered at pacingHangUps hang-ups in a row.
	pacingHangUps = 2
	// A retained message at QoS 0 is dropped once it has been the likeliest cause of droppingHangUps hang-ups in a row.
	droppingHangUps = 3
	// closeLag is how soon after a refusal the connection must end for that refusal to count as the cause.
	closeLag = 2 * time.Second
)

// A delivery identifies one queued message across connections. Its copies have other packet identifiers.
type delivery struct {
	id  uint16
	key fingerprint
}

func (q request) delivery() delivery { return delivery{q.id, q.key} }

// noteCentresEnd records how the central broker has ended the connection. err is the result of readCentre.
func (r *relay) noteCentresEnd(err error) {
	now := time.Now()
	answer := r.centre.lastAnswer
	isRefusal := blamesPacket(answer.code) && now.Sub(answer.at) < closeLag
	if isRefusal {
		r.centreBlame.noteFatalRefusal(answer)
	}
	if hasDisconnected := err == nil; hasDisconnected { // No answer before the DISCONNECT was lost.
		return
	}

	requests := r.centre.flight.unanswered()
	// A message at QoS 0 is never refused, so only its size can single it out.
	q, exists := r.centre.flight.unconfirmed()
	isLargest := exists && !slices.ContainsFunc(requests, func(other request) bool { return other.size >= q.size })
	if isLargest && !isRefusal && now.Sub(q.sentAt) < catchUpTime {
		requests = append(requests, q)
	}
	r.centreBlame.noteHangUp(now, requests)
}

// noteFatalRefusal records that the broker has refused a message and has then closed the connection.
func (b *blame) noteFatalRefusal(c culprit) {
	b.mu.Lock()
	defer b.mu.Unlock()
	c.isProvisional = true
	b.convict(c)
}

// noteHangUp records the requests that may have made the broker hang up.
func (b *blame) noteHangUp(now time.Time, requests []request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := b.hangUps
	b.hangUps = make(map[delivery]int, len(requests))
	for _, q := range requests {
		count := before[q.delivery()] + 1
		b.hangUps[q.delivery()] = count
		if isAtQoS0 := q.id == 0; isAtQoS0 && count >= droppingHangUps {
			b.convict(culprit{key: q.key, code: codeImplementation, at: now, isProvisional: true})
		}
	}
}

// needsPacing reports whether a message must be paced (see [flight]).
func (b *blame) needsPacing(q request) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.hangUps[q.delivery()] >= pacingHangUps
}

// forgetHangUps is called once a connection has caught up, and no more copies follow. A message that has caused a
// hang-up then gets another chance, because the broker may have been corrected.
func (b *blame) forgetHangUps() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hangUps = nil
	b.culprits = slices.DeleteFunc(b.culprits, func(c culprit) bool { return c.isProvisional })
}
