package tlsterm

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"
)

const (
	// exemptionTime is how long connections stay encrypted. It is long because the next attempt to decrypt
	// may cost a device another connection. A new certificate or a reload ends it early.
	exemptionTime = 6 * time.Hour
	// maxFailures is how many handshakes in a row may fail for a client. One failure can be the link's fault.
	maxFailures = 3
	// maxFailingClients limits the clients that a site's table tracks. A further one makes the whole site exempt.
	maxFailingClients = 64
)

var (
	errFailingClient = errors.New("the device's last handshakes have failed")
	errFailingSite   = errors.New("the handshakes of many devices at its site have failed")
)

// exemptions says which clients of one site get their connections relayed without being decrypted, because
// decrypting them has failed. Each site has its own, so that none can take the savings from another. The zero
// value has none, and is safe for concurrent use.
type exemptions struct {
	mu         sync.Mutex
	generation int       // generation is that of the [StandIn] when the fields below were set.
	until      time.Time // until is when they are forgotten.
	wholeSite  error     // wholeSite is why all clients are exempt, or nil.
	failures   map[netip.Addr]int
}

// expire forgets what is out of date. The caller holds mu.
func (e *exemptions) expire(generation int) {
	if generation > e.generation || time.Now().After(e.until) {
		e.generation, e.wholeSite, e.failures = max(e.generation, generation), nil, nil
	}
}

// reason returns why a client is exempt, or nil.
func (e *exemptions) reason(client netip.Addr, generation int) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.expire(generation)
	if e.wholeSite == nil && e.failures[client] >= maxFailures {
		return errFailingClient
	}
	return e.wholeSite
}

// count records the result of an attempt to decrypt a client's connection.
func (e *exemptions) count(client netip.Addr, generation int, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.expire(generation)
	if err == nil {
		delete(e.failures, client)
	}
	if err == nil || errors.Is(err, context.Canceled) {
		return
	}
	e.until = time.Now().Add(exemptionTime)
	if e.failures[client] == 0 && len(e.failures) == maxFailingClients {
		e.wholeSite = errFailingSite
		return
	}
	if e.failures == nil {
		e.failures = map[netip.Addr]int{}
	}
	e.failures[client]++
}
