package bridge

import (
	"slices"
	"sync"
	"time"
)

const (
	// maxRequests is the number of packet identifiers.
	maxRequests = 1<<16 - 1
	// roundTripWeight is the inverse of the weight of one answer in the mean round trip.
	roundTripWeight = 16
)

// A request is a message or a change of a subscription that awaits its answer.
type request struct {
	id             uint16
	isSubscription bool
	isRetained     bool
	// isState marks the message with which mosquitto reports the bridge's connection state in MQTT 5.
	isState bool
	// isSuspect is set for a suspect (see [blame]).
	isSuspect bool
	// isPaced is set for a message at which the broker may have hung up (hangup.go).
	isPaced bool
	// isRaised is set if the site has sent such a message at QoS 0, and the relay sends it at QoS 1.
	isRaised bool
	// wasRefused is set if the broker has refused a copy of the message, and has then closed the connection.
	wasRefused bool
	// message identifies the topic and the payload. key also depends on the properties, because a broker may reject a
	// message for those.
	message, key fingerprint
	topic        string // topic holds at most maxTopic bytes.
	size         int
	sentAt       time.Time
	// duplicates has the packet identifiers of the copies that are answered with the message (duplicates.go).
	duplicates []uint16
}

// isAlone reports whether the request must be the only one in flight.
func (q request) isAlone() bool { return q.isSuspect || q.isRaised || q.wasRefused }

// A flight holds the requests that one broker has yet to answer, oldest first. Only one goroutine adds requests.
//
// Paced messages are sent as in TCP's slow start. Nothing follows the first one until it is answered, and each answer
// makes room for two more. If the broker hangs up at one of them, the next connection therefore begins closer to
// that message, until it is the first, and its refusal arrives. Otherwise the pacing costs only a few round trips.
type flight struct {
	// window limits the messages in flight. Once their number reaches saturation, further messages may be waiting in
	// mosquitto's queue.
	window, saturation int

	mu       sync.Mutex
	changed  sync.Cond
	requests []request
	messages int
	// duplicates counts those of all requests. They take room only in the sender's own flight.
	duplicates int
	// paced counts the paced messages in flight, and pacedAnswers counts those that have been answered.
	paced, pacedAnswers int
	// largestRetained is the largest retained message at QoS 0 that no later request's answer has confirmed. Its size is 0
	// if there is none.
	largestRetained request
	isClosed        bool
	// fullAt is when the flight was last seen to be saturated.
	fullAt time.Time
	// fastest is the shortest round-trip time, and mean is a moving average.
	fastest, mean time.Duration
}

func newFlight(window, saturation int, roundTrip time.Duration) *flight {
	f := &flight{window: window, saturation: saturation, fastest: roundTrip, mean: roundTrip}
	f.changed.L = &f.mu
	return f
}

// hasRoom reports whether a request may be sent. The caller holds mu.
func (f *flight) hasRoom(q request) bool {
	if len(f.requests) > 0 && (q.isAlone() || f.requests[0].isAlone()) {
		return false
	}
	if f.paced > f.pacedAnswers {
		return false
	}
	return q.id == 0 || q.isSubscription || f.messages < f.window
}

// await waits until a request may be sent. If it has to wait, it calls beforeWaiting first. It reports false if the
// flight is closed before there is room.
func (f *flight) await(q request, beforeWaiting func()) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.hasRoom(q) {
		f.mu.Unlock()
		beforeWaiting()
		f.mu.Lock()
	}
	for !f.hasRoom(q) && !f.isClosed {
		f.changed.Wait()
	}
	return f.hasRoom(q)
}

// close ends all waits.
func (f *flight) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.isClosed = true
	f.changed.Broadcast()
}

// isOpen reports whether close has yet to be called.
func (f *flight) isOpen() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.isClosed
}

// add records a request that is being sent. Beyond the number of packet identifiers, the oldest one is forgotten.
func (f *flight) add(q request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.requests) == maxRequests {
		f.remove(0)
	}
	q.sentAt = time.Now()
	f.requests = append(f.requests, q)
	if !q.isSubscription {
		f.messages++
	}
	if q.isPaced {
		f.paced++
	}
}

// addDuplicate records a further copy of the latest request. It reports false if that has been answered, or if there
// are more copies than packet identifiers.
func (f *flight) addDuplicate(q request) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.requests) == 0 || f.duplicates == maxRequests {
		return false
	}
	first := &f.requests[len(f.requests)-1]
	if first.message != q.message || first.isRaised {
		return false
	}
	first.duplicates = append(first.duplicates, q.id)
	f.duplicates++
	return true
}

// addRetained records a retained message that is being sent at QoS 0.
func (f *flight) addRetained(q request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	q.sentAt = time.Now()
	isStale := q.sentAt.Sub(f.largestRetained.sentAt) >= catchUpTime
	if isStale || q.size > f.largestRetained.size {
		f.largestRetained = q
	}
}

// unconfirmed returns the largest retained message at QoS 0 that the broker is not known to have read, if there is one.
func (f *flight) unconfirmed() (request, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.largestRetained, f.largestRetained.size > 0
}

// settle removes and returns the request that has been answered. It reports false if the answer is for a request of an
// earlier connection.
func (f *flight) settle(id uint16, isSubscription bool) (request, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := slices.IndexFunc(f.requests, func(q request) bool { return q.id == id && q.isSubscription == isSubscription })
	if i < 0 {
		return request{}, false
	}
	q := f.requests[i]
	now := time.Now()
	f.noteSaturation(now)
	f.remove(i)
	if q.isPaced {
		f.pacedAnswers++
	}
	if q.sentAt.After(f.largestRetained.sentAt) {
		f.largestRetained = request{}
	}
	f.fastest = min(f.fastest, now.Sub(q.sentAt))
	f.mean += (now.Sub(q.sentAt) - f.mean) / roundTripWeight
	f.changed.Broadcast()
	return q, true
}

func (f *flight) remove(i int) {
	if !f.requests[i].isSubscription {
		f.messages--
	}
	if f.requests[i].isPaced {
		f.paced--
	}
	f.duplicates -= len(f.requests[i].duplicates)
	copy(f.requests[1:], f.requests[:i]) // Most answers are for the first request.
	f.requests = f.requests[1:]
}

func (f *flight) noteSaturation(now time.Time) {
	if f.messages+f.duplicates >= f.saturation || f.paced > 0 || (len(f.requests) > 0 && f.requests[0].isAlone()) {
		f.fullAt = now
	}
}

// unanswered returns a copy of the requests.
func (f *flight) unanswered() []request {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.requests)
}

// A load is a snapshot of a flight's state.
type load struct {
	// oldest is when the oldest message was sent. It is zero if none is in flight.
	oldest, fullAt time.Time
	fastest, mean  time.Duration
}

func (f *flight) load() load {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.noteSaturation(time.Now())
	l := load{fullAt: f.fullAt, fastest: f.fastest, mean: f.mean}
	if i := slices.IndexFunc(f.requests, func(q request) bool { return !q.isSubscription }); i >= 0 {
		l.oldest = f.requests[i].sentAt
	}
	return l
}

// hasSuspect reports whether the oldest request is a suspect.
func (f *flight) hasSuspect() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.requests) > 0 && f.requests[0].isSuspect
}
