package tlsterm

import (
	"crypto/tls"
	"errors"
	"time"

	"sheaf/engine/tlsterm/keyless"
	"sheaf/engine/ways"
	"sheaf/engine/ways/dialogue"
	"sheaf/netstack"
)

// This file has the methods of deviceConn that choose the connection's way, and record whether that way has worked for
// the device.

// maxShortConnection is the longest connection whose device is assumed to connect periodically, and to come back by the
// same way.
const maxShortConnection = 2 * time.Minute

// choose looks up the way for a program at the device's address.
func (c *deviceConn) choose(program ways.Program) {
	c.attempt = c.device.Site.tracker.choose(ways.Client{Address: c.device.Address, Program: program}, c.lastRenewal())
}

// identify recognises the device's program by its ClientHello, and chooses the way for that program. hello is nil for a
// site's question, which contains only the offer. A program must have the same identity on all ways, so the whole
// ClientHello is used only if the site never terminates the TLS.
func (c *deviceConn) identify(offer *keyless.Offer, hello *tls.ClientHelloInfo) {
	site := c.device.Asker
	switch {
	case c.attempt.Client.Program != ways.AnyProgram, c.current() == nil:
	case site != nil && c.checkSigning(c.presented()) == nil:
		c.choose(dialogue.ProgramWith(offerKey(offer)))
	case hello != nil:
		c.choose(dialogue.ProgramOf(hello))
	}
}

// take records the way that the connection has taken, and why. The reason is nil for the cheapest way.
func (c *deviceConn) take(way ways.Way, why error) {
	if way != ways.Encrypted {
		c.watcher.Decrypt()
	}
	c.placement = new(placementOf(way, why))
	c.outcomes.add(c.device, way, why)
	policy := neverReset
	if why != nil {
		policy = reasonOf(why).policy
	}
	mayEndSoon := policy == resetAfterPause || policy == awaitsBroker
	c.device.Site.tracker.enter(c.attempt.Client, *c.placement, mayEndSoon && way > c.attempt.Way)
	if policy != neverReset {
		c.detour = &detour{
			site:    c.device.Site,
			attempt: c.attempt,
			policy:  policy,
			isOver:  c.testFor(way, why),
			reset:   c.reset,
		}
		if unknown, ok := errors.AsType[unknownKeyError](why); ok {
			c.detour.recheck = &recheck{offer: c.offer, unknown: unknown.leaf, dial: c.device.DialServer}
		}
		c.detours.add(c.detour)
	}
}

// testFor returns the function that reports whether a new connection might take a cheaper way.
func (c *deviceConn) testFor(way ways.Way, why error) func() bool {
	if why == errUnproved {
		return func() bool { return c.wouldEndAtSite() && !c.needsProof() }
	}
	if way == ways.AtHub {
		return c.wouldEndAtSite
	}
	offer := c.offer
	policy := reasonOf(why).policy
	return func() bool {
		switch {
		case c.checkFiles() != nil, c.unfitHello != nil && !c.canAnswer(c.unfitHello):
			return false
		case policy == awaitsBroker:
			return c.isCured(why) || c.profiles.canImitate(&offer)
		}
		return true
	}
}

// watch is [tlsproxy.Interception.Watch].
func (c *deviceConn) watch(client netstack.Stream, isDecrypted bool) netstack.Stream {
	if isDecrypted {
		return savedStream{c.watcher.Watch(client, dialogue.Content), c}
	}
	return savedStream{c.watcher.Watch(client, dialogue.Wire), c}
}

// noteOutcome records whether the connection has worked for the device. It is called by the connection's
// set-up, or after that has ended.
func (c *deviceConn) noteOutcome(o ways.Outcome) {
	taken := ways.AtHub // Only a handshake with the hub can fail before the way has been decided.
	if c.placement != nil {
		taken = c.placement.way
	}
	o = c.correctOutcome(o)
	if o == ways.Denied && c.attempt.Way != ways.Encrypted {
		// The broker would get the same password from the same address.
		o = ways.Unserved
	}
	hasWorked := c.device.Site.tracker.report(c.attempt, taken, o)
	// A device that leaves at once has probably got the same status inside its own TLS, and will not return this way.
	isForbiddenAgain := o == ways.Unclear && c.attempt.Failure == ways.Forbidden
	c.hasWorked.Store(hasWorked && !isForbiddenAgain)
}

// correctOutcome corrects the outcome that the watcher has derived from the traffic, by the state of the
// handshake and of the site's stream.
func (c *deviceConn) correctOutcome(o ways.Outcome) ways.Outcome {
	site := c.device.Asker
	mayBeInHandshake := c.isApproved && !c.hasFinished && !c.watcher.HasSpoken()
	switch {
	case o == ways.Used, o == ways.Refused, o == ways.Unfit:
		return o
	case c.ctx.Err() != nil:
		return ways.Unserved
	case mayBeInHandshake && site.IsAbandoned():
		return ways.NoHandshake
	case o == ways.Unused:
		// A site closes a stream without data only after the handshake, and need not report that first.
		return o
	case mayBeInHandshake, o == ways.NoHandshake && site != nil && !site.HasDelivered():
		return ways.Unserved
	case (o == ways.NoLogin || o == ways.Forbidden) && c.blamesCopy && !c.watcher.HasGivenUp():
		return ways.Refused
	// If a copy has worked, the password is the likelier cause.
	case o == ways.Denied && c.blamesCopy && !c.attempt.HasWorked:
		return ways.Refused
	}
	return o
}

// leave removes the connection from the detours and the counts to which take has added it.
func (c *deviceConn) leave() {
	c.detours.remove(c.detour)
	c.device.Site.tracker.leave(c.device.Address, c.placement, c.hasWorked.Load() &&
		time.Since(c.began) <= maxShortConnection)
}
