package tunnel

import (
	"cmp"
	"context"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"sheaf/tunnel/internal/liveness"
)

// A connection is an authenticated transport connection to a peer. A QUIC connection carries
// the lanes of all classes, one epoch after another. A TCP connection carries a single lane.
type connection interface {
	info() *connInfo
	LocalAddr() net.Addr
	RemoteAddr() net.Addr
	// open opens a lane. Only the end that dialed may call it.
	open(context.Context, header) (*Lane, error)
	// path returns the current estimates without a system call.
	path() Path
	// observe and act join the connection to the state machine. Neither waits for the network.
	observe() liveness.Conn
	act(liveness.Action)
	// close ends the connection, and sends the error's Reason or Deferral if the transport can.
	// The caller must not hold the peer's mutex.
	close(error)
}

// connInfo is what all connections have in common.
type connInfo struct {
	peer    *Peer
	carrier Carrier
	keys    keys
	dialed  bool        // This end is the initiator.
	silent  atomic.Bool // The peer does not answer on this connection.

	// The peer's mutex guards the following fields.
	window   time.Duration // The reconnect window that the listener has sent.
	since    time.Time     // When the connection was installed.
	silentAt time.Time     // When it last became silent or answered again.
	dropped  *ResetError   // Why this end is closing the connection, or nil.
}

func (c *connInfo) info() *connInfo { return c }

// multiplexed reports whether the connection carries all classes and outlives its lanes.
func (c *connInfo) multiplexed() bool { return c.carrier == QUIC }

// keys holds the keys that the two ends of a connection have presented.
type keys struct{ own, peer Fingerprint }

// keepsOwn reports whether this end's connection wins if both ends dial at once.
func (k keys) keepsOwn() bool { return string(k.own[:]) < string(k.peer[:]) }

// A connSet holds the connection in use for each class, and applies the rules by which both
// ends arrive at the same choice:
//
//   - A connection counts at the listener only once the initiator has opened a lane on it.
//   - Among one initiator's connections, the one with the highest lane number wins.
//   - If both ends have dialed, the newer connection wins, unless the two handshakes crossed.
//     Then the one from the smaller fingerprint wins.
//
// The peer's mutex guards it.
type connSet struct {
	byClass [NumClasses]connection
	seen    [NumClasses]header // The last lane that the peer opened.
	opening bool               // This end has asked for a TCP lane and awaits the answer.
}

// Two handshakes have crossed if they finish within crossingTimeouts of each other, or within
// minCrossing.
const (
	crossingTimeouts = 3
	minCrossing      = 5 * time.Second
)

func (s *connSet) first() connection { return cmp.Or(s.byClass[:]...) }

func (s *connSet) has(c connection) bool { return slices.Contains(s.byClass[:], c) }

// all returns each connection once.
func (s *connSet) all() (conns []connection) {
	for _, c := range s.byClass {
		if c != nil && !slices.Contains(conns, c) {
			conns = append(conns, c)
		}
	}
	return conns
}

// replacedBy returns the connections that c would replace if it carried a lane
// of the class.
func (s *connSet) replacedBy(c connection, class Class) []connection {
	return slices.DeleteFunc(s.all(), func(o connection) bool {
		keepsOtherClass := !c.info().multiplexed() && o != s.byClass[class]
		return o == c || keepsOtherClass
	})
}

// check returns the reason why c may not carry the lane with header h, or nil.
func (s *connSet) check(c connection, h header) error {
	i := c.info()
	// A change to or from a QUIC connection affects all classes, so the lane must then be newer than all of theirs.
	whole := i.multiplexed() && !s.has(c)
	for _, old := range s.replacedBy(c, h.class) {
		o := old.info()
		crossed := time.Since(o.since) <= max(minCrossing, crossingTimeouts*old.path().Timeout())
		losesTie := o.dialed != i.dialed && i.dialed != i.keys.keepsOwn()
		if crossed && losesTie {
			return ReasonDuplicate
		}
		whole = whole || o.multiplexed()
	}

	if i.dialed {
		return nil
	}

	if s.opening && i.keys.keepsOwn() && !s.has(c) {
		return ReasonDuplicate // The peer will see this end's lane and yield.
	}

	for class, seen := range s.seen {
		isAffected := whole || Class(class) == h.class
		if isAffected && seen.instance == h.instance && seen.epoch >= h.epoch {
			return ReasonSuperseded // A later lane has overtaken this one.
		}
	}
	return nil
}

// add makes c the connection for the lane with header h.
func (s *connSet) add(c connection, h header) {
	for class := range NumClasses {
		if class == h.class || c.info().multiplexed() {
			s.byClass[class] = c
		}
	}

	if !c.info().dialed {
		s.seen[h.class] = h
	}
}

func (s *connSet) remove(c connection) {
	for class, o := range s.byClass {
		if o == c {
			s.byClass[class] = nil
		}
	}
}

// index returns the state machine's number for a connection in use, which is its first class.
func (s *connSet) index(c connection) int { return slices.Index(s.byClass[:], c) }

// observe returns what the state machine needs to know about each connection.
func (s *connSet) observe() (conns [liveness.MaxConns]liveness.Conn) {
	for _, c := range s.all() {
		conns[s.index(c)] = c.observe()
	}
	return conns
}
