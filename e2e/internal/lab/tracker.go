package lab

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
)

// A Tracker checks that the messages of a benchmark arrive once, unchanged and in order, and measures their latency.
// Each key, such as a topic, names one ordered series of messages. The zero value is ready for concurrent use.
//
// The publishers and subscribers must run in one process. Unlike package sheaf/internal/testbed/check,
// a Tracker accepts loads in which many messages have the same body.
type Tracker[K comparable] struct {
	mu        sync.Mutex
	pending   map[K][]sentMessage // pending holds the messages that have yet to arrive, oldest first.
	latencies []time.Duration
	faults    []string
}

type sentMessage struct {
	hash uint64
	sent time.Time
}

// Sent records that a message must arrive under each of the keys. The body is borrowed for the call.
func (t *Tracker[K]) Sent(body []byte, keys ...K) {
	m := sentMessage{xxhash.Sum64(body), time.Now()}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pending == nil {
		t.pending = map[K][]sentMessage{}
	}
	for _, key := range keys {
		t.pending[key] = append(t.pending[key], m)
	}
}

// Arrived records a delivery, which is a fault unless it is the key's oldest pending message.
// The body is borrowed for the call.
func (t *Tracker[K]) Arrived(body []byte, key K) {
	hash := xxhash.Sum64(body)
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	pending := t.pending[key]
	if len(pending) == 0 || pending[0].hash != hash {
		t.faults = append(t.faults, fmt.Sprintf("%+v: %.80q is not the next message", key, body))
		return
	}
	t.latencies = append(t.latencies, now.Sub(pending[0].sent))
	t.pending[key] = pending[1:]
}

// Faultf records another kind of fault, such as a lost connection.
func (t *Tracker[K]) Faultf(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.faults = append(t.faults, fmt.Sprintf(format, args...))
}

// Missing says how many messages have yet to arrive, or returns "" if all have arrived.
func (t *Tracker[K]) Missing() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := 0
	for _, pending := range t.pending {
		n += len(pending)
	}
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("%d messages have not arrived", n)
}

// Complete reports whether every message has arrived.
func (t *Tracker[K]) Complete() bool { return t.Missing() == "" }

// Problems returns the faults so far, followed by a line for each key that has pending messages.
func (t *Tracker[K]) Problems() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := slices.Clone(t.faults)
	for key, pending := range t.pending {
		if len(pending) > 0 {
			all = append(all, fmt.Sprintf("%+v: %d messages have not arrived", key, len(pending)))
		}
	}
	return all
}

// Latencies returns the latency of each correct delivery so far.
func (t *Tracker[K]) Latencies() []time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.latencies)
}
