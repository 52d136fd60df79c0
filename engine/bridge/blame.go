package bridge

import (
	"slices"
	"sync"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/base/mqttpacket"
)

// These are reason codes (MQTT 5.0 section 2.4).
const (
	codeImplementation = 0x83
	codeVersion        = 0x84
	codeTooLarge       = 0x95
	codeNoRetain       = 0x9a
	codeNoQoS          = 0x9b
	codeNoSharing      = 0x9e
	codeNoWildcards    = 0xa2
)

// maxCulprits limits the requests that are known to end a connection. At the limit, the oldest one is forgotten.
const maxCulprits = 64

// blamesPacket reports whether the code of a DISCONNECT objects to one packet (section 3.14.2.1). The other codes
// are about the broker, the session or the rate, so a later attempt may succeed.
func blamesPacket(code uint8) bool {
	const (
		malformed     = 0x81
		protocol      = 0x82
		unauthorized  = 0x87
		badFilter     = 0x8f
		badTopic      = 0x90
		badAlias      = 0x94
		badPayload    = 0x99
		noIdentifiers = 0xa1
	)
	switch code {
	case malformed, protocol, codeImplementation, unauthorized, badFilter, badTopic, badAlias, codeTooLarge, badPayload,
		codeNoRetain, codeNoQoS, codeNoSharing, noIdentifiers, codeNoWildcards:
		return true
	}
	return false
}

// A culprit is a request that has made a broker close the connection.
type culprit struct {
	key  fingerprint
	code uint8
	at   time.Time
	// isProvisional is set if the request is refused only until a connection has caught up (hangup.go).
	isProvisional bool
}

// A blame finds the request that makes one broker close every connection. The sender repeats that request first
// on each new connection, so it would block all other requests for ever. When the broker closes a connection
// because of a packet, the unanswered requests become suspects, which the relay then sends one at a time.
// If a suspect ends a connection again, the relay refuses it for the time [status.Recent].
type blame struct {
	mu       sync.Mutex
	suspects map[fingerprint]bool
	culprits []culprit
	// hangUps has the requests that may have caused the latest hang-up, and counts such hang-ups in a row.
	hangUps map[delivery]int
	// refused has the last maxCulprits retained messages whose refusal was followed by a close.
	refused []fingerprint
	// endedAt is when the broker last closed the connection because of a packet, and noRetainAt is when it last did so
	// because of a retain flag.
	endedAt, noRetainAt time.Time
}

// noteDisconnect records the reason code of a DISCONNECT, and the requests that were unanswered at that time.
func (b *blame) noteDisconnect(now time.Time, code uint8, unanswered []request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !blamesPacket(code) {
		return
	}
	if code == codeNoRetain && !isRecent(b.noRetainAt, now) { // The relay can send the messages without the flag.
		b.noRetainAt = now
		return
	}
	b.endedAt = now
	b.suspects = map[fingerprint]bool{}
	if len(unanswered) > 0 && unanswered[0].isSuspect {
		b.convict(culprit{key: unanswered[0].key, code: code, at: now})
		return
	}
	for _, q := range unanswered {
		b.suspects[q.key] = true
	}
}

// convict adds a culprit. The caller holds mu.
func (b *blame) convict(c culprit) {
	b.culprits = append(b.culprits, c)
	b.culprits = b.culprits[max(len(b.culprits)-maxCulprits, 0):]
}

// recall reports whether the broker has recently closed a connection because of a retain flag, or because of another
// fault in a packet.
func (b *blame) recall(now time.Time) (retain, packet bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return isRecent(b.noRetainAt, now), isRecent(b.endedAt, now)
}

// judge returns the reason code with which a request must be refused. If that code is 0, it reports whether the request
// is a suspect.
func (b *blame) judge(now time.Time, key fingerprint) (code uint8, isSuspect bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.IndexFunc(b.culprits, func(c culprit) bool { return c.key == key && isRecent(c.at, now) }); i >= 0 {
		return b.culprits[i].code, false
	}
	return 0, b.suspects[key]
}

// clear records that the broker has answered a request with a reason code.
func (b *blame) clear(q request, code uint8) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.suspects, q.key)
	delete(b.hangUps, q.delivery())
	if q.wasRefused && code < mqttpacket.FirstFailure {
		b.refused = slices.DeleteFunc(b.refused, func(key fingerprint) bool { return key == q.key })
	}
}

func isRecent(at, now time.Time) bool { return !at.IsZero() && now.Sub(at) < status.Recent }
