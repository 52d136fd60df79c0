// Package retained keeps the retained messages of different MQTT connections on one topic in order. A broker keeps the
// value that it reads last, so a window that brings two such messages together could otherwise leave it the older one.
//
// Each step at which the connections' bytes would overtake each other has a [Log] of the messages that have yet to
// pass it:
//
//  1. At the clients' end, package stream puts the messages into frames in the order of their arrival.
//  2. At the broker's end, package conncore passes a message on once the broker has had time to read the earlier ones.
//
// Between the two, the codec keeps the order of a frame's retained messages. The package has no goroutine, clock or I/O.
//
// # Limitations
//
//   - Only the newest four messages of a topic wait for earlier ones. The last five therefore keep their order, and
//     those before them may change places with each other.
//   - A log remembers at least the newest 384 messages.
//   - A message waits for at most 16 kB of each earlier one's connection to cross, and for at most 0.5 s at the broker.
//     The later bytes of its own connection wait with it.
//   - A broker that is slow to read the earlier connection can still take two messages in another order.
//   - Different sites keep no order with each other, and neither do the messages that a new epoch sends again.
//   - A message whose topic is unknown, such as one with an alias above 64, keeps no order.
//   - Most brokers retain a message at QoS 2 only when its PUBREL arrives, which keeps no order.
package retained

import (
	"net/netip"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"sheaf/internal/base/carryover"
	"sheaf/parsers"
)

const (
	// MaxOrdered is how many of a topic's newest messages wait for the earlier ones. Each can cost a further segment
	// on the link, and a short wait at the broker's end.
	MaxOrdered = 4
	// maxMessages bounds a log. A full one forgets its oldest quarter.
	maxMessages = 512
)

// A Topic is a hash of a topic's name and its broker's address. A collision only makes a message wait.
type Topic uint64

// TopicOf returns the topic of the message that a span identifies. It reports false unless that is a retained message
// with a known topic.
func TopicOf(span *parsers.Span, broker netip.Addr) (Topic, bool) {
	if !span.Retained || len(span.Event) == 0 || !span.Front.Identifies(span.At) {
		return 0, false
	}
	address := broker.As16()
	return Topic(xxhash.Sum64(span.Event) ^ xxhash.Sum64(address[:])), true
}

// A Message is a retained message on a connection of type C.
type Message[C comparable] struct {
	Conn  C
	Topic Topic
	// Start is the message's offset in the connection's bytes. Its topic is known from the bytes before End.
	Start, End int64
	ArrivedAt  time.Duration

	// later counts the topic's later messages, up to MaxOrdered.
	later uint8
	// follows and leads are set if the topic has had an earlier or a later message of another connection.
	follows, leads bool
}

func (m *Message[C]) isSuperseded() bool { return m.later >= MaxOrdered }

// mayWait reports whether the message waits as long as the log has earlier ones of other connections.
func (m *Message[C]) mayWait() bool { return m.follows && !m.isSuperseded() }

// conflicts reports whether another connection writes the message's topic with other.
func (m *Message[C]) conflicts(other *Message[C]) bool {
	return m.Topic == other.Topic && m.Conn != other.Conn
}

// A Log holds messages in the order of their arrival. The zero value is empty. It does not allocate in the steady state.
type Log[C comparable] struct {
	// Wake, if set, is called for a connection whose [Log.Blocked] or [Log.IsAwaited] may give a new result. It must not
	// call into the log.
	Wake func(C)

	messages []Message[C]
	// conflicts counts the messages that follow or lead. Without any, the queries need no search.
	conflicts int
}

// Len returns the number of messages.
func (l *Log[C]) Len() int { return len(l.messages) }

// Save lists the messages of the connections that have a Ref.
func (l *Log[C]) Save(refs map[C]carryover.Ref) (saved []carryover.Retained) {
	for _, m := range l.messages {
		if ref := refs[m.Conn]; ref != 0 {
			saved = append(saved, carryover.Retained{Stream: ref, Topic: uint64(m.Topic), Start: m.Start, End: m.End})
		}
	}
	return saved
}

// Restore adds a message that Save has listed. It counts as arriving now, because no message has moved meanwhile.
func (l *Log[C]) Restore(now time.Duration, conn C, saved carryover.Retained) {
	l.Add(Message[C]{Conn: conn, Topic: Topic(saved.Topic), Start: saved.Start, End: saved.End, ArrivedAt: now})
}

// IsValid reports whether a list from Save fits the link's streams.
func IsValid(link *carryover.Link, saved []carryover.Retained) bool {
	isDamaged := func(m carryover.Retained) bool { return !link.Has(m.Stream) || !carryover.AreCounts(m.Start, m.End) }
	return len(saved) <= maxMessages && !slices.ContainsFunc(saved, isDamaged)
}

// Add records a message. It may have arrived before those of other connections that were added earlier.
func (l *Log[C]) Add(m Message[C]) {
	if len(l.messages) == maxMessages {
		excess := maxMessages / 4
		l.remove(func(*Message[C]) bool {
			excess--
			return excess >= 0
		})
	}

	at := len(l.messages)
	for at > 0 && l.messages[at-1].ArrivedAt > m.ArrivedAt && l.messages[at-1].Conn != m.Conn {
		at--
	}
	for i := range l.messages {
		switch other := &l.messages[i]; {
		case other.Topic != m.Topic:
		case i < at:
			l.relate(other, &m)
		default:
			l.relate(&m, other)
		}
	}
	l.messages = slices.Insert(l.messages, at, m)
}

// relate records that two messages have the same topic.
func (l *Log[C]) relate(earlier, later *Message[C]) {
	couldWait, wasAwaited := earlier.mayWait(), earlier.leads
	earlier.later = min(earlier.later+1, MaxOrdered)
	if earlier.Conn != later.Conn {
		l.mark(earlier, &earlier.leads)
		l.mark(later, &later.follows)
	}
	if earlier.mayWait() != couldWait || earlier.leads != wasAwaited {
		l.wake(earlier.Conn)
	}
}

// mark sets the flag leads or follows of a message.
func (l *Log[C]) mark(m *Message[C], flag *bool) {
	if !m.follows && !m.leads {
		l.conflicts++
	}
	*flag = true
}

// release records that the log has no message that m follows, which spares later searches.
func (l *Log[C]) release(m *Message[C]) {
	m.follows = false
	if !m.leads {
		l.conflicts--
	}
}

func (l *Log[C]) wake(conn C) {
	if l.Wake != nil {
		l.Wake(conn)
	}
}

// Blocked returns the first message of a connection that must wait, and the oldest message that it waits for. Both are
// nil if there is none. They are borrowed until the log changes.
func (l *Log[C]) Blocked(conn C) (m, leader *Message[C]) {
	if l.conflicts == 0 {
		return nil, nil
	}
	for i := range l.messages {
		m := &l.messages[i]
		if m.Conn != conn || !m.mayWait() {
			continue
		}
		for k := range i {
			if earlier := &l.messages[k]; earlier.conflicts(m) {
				return m, earlier
			}
		}
		l.release(m)
	}
	return nil, nil
}

// IsAwaited reports whether another connection has followed one of the messages in a connection's first n bytes.
func (l *Log[C]) IsAwaited(conn C, n int64) bool {
	if l.conflicts == 0 {
		return false
	}
	for i := range l.messages {
		if m := &l.messages[i]; m.Conn == conn && m.leads && m.End <= n {
			return true
		}
	}
	return false
}

// Pass forgets the messages in a connection's first n bytes. It reports whether there were any, and all of them were
// superseded by so many later ones that they may overtake earlier ones.
func (l *Log[C]) Pass(conn C, n int64) (areSuperseded bool) {
	var passed, superseded int
	l.remove(func(m *Message[C]) bool {
		if m.Conn != conn || m.End > n {
			return false
		}
		passed++
		if m.isSuperseded() {
			superseded++
		}
		return true
	})
	return passed > 0 && superseded == passed
}

// Expire forgets the messages that have arrived by the given time.
func (l *Log[C]) Expire(arrivedBy time.Duration) {
	if len(l.messages) > 0 && l.messages[0].ArrivedAt <= arrivedBy {
		l.remove(func(m *Message[C]) bool { return m.ArrivedAt <= arrivedBy })
	}
}

// remove forgets the selected messages, and wakes the connections that may have waited for them.
func (l *Log[C]) remove(selects func(*Message[C]) bool) {
	kept := 0
	hasLostLeader := false
	for i := range l.messages {
		m := &l.messages[i]
		isSelected := selects(m)
		if hasLostLeader && m.mayWait() {
			l.wake(m.Conn)
		}
		if isSelected {
			hasLostLeader = hasLostLeader || m.leads
			if m.leads || m.follows {
				l.conflicts--
			}
			continue
		}
		if kept < i {
			l.messages[kept] = *m
		}
		kept++
	}
	clear(l.messages[kept:])
	l.messages = l.messages[:kept]
}
