package tlsterm

import (
	"crypto/tls"
	"time"

	"sheaf/engine/internal/adoption/dialogue"
	"sheaf/engine/internal/adoption/keyless"
	"sheaf/engine/internal/adoption/ways"
	"sheaf/netstack"
)

// This file has the part of a visit that accounts for its way, and for what the device gets out of it.

// maxShortVisit is the longest connection after which a device is expected to come back by the same way.
const maxShortVisit = 2 * time.Minute

// choose looks up the way for a program at the device's address.
func (v *visit) choose(program ways.Program) {
	v.attempt = v.device.Site.roll.choose(ways.Client{Address: v.device.Address, Program: program}, v.lastRenewal())
}

// identify chooses the way for the device's own program. The hello is nil for a site's question, which has only the
// offer. A program must look the same on all ways, so the whole hello counts only if the site never ends the TLS.
func (v *visit) identify(offer *keyless.Offer, hello *tls.ClientHelloInfo) {
	site := v.device.Asker
	switch {
	case v.attempt.Client.Program != ways.AnyProgram, v.current() == nil:
	case site != nil && site.CanAsk() && v.checkSigning(v.presented()) == nil:
		v.choose(dialogue.ProgramWith(offerKey(offer)))
	case hello != nil:
		v.choose(dialogue.ProgramOf(hello))
	}
}

// take records the way that the connection has taken, and why. The reason is nil for the cheapest way.
func (v *visit) take(way ways.Way, why error) {
	if way != ways.Encrypted {
		v.watcher.Decrypt()
	}
	v.place = new(placeOf(way, why))
	v.outcomes.add(v.device, way, why)
	prospect := final
	if why != nil {
		prospect = reasonOf(why).prospect
	}
	mayPassSoon := prospect == doubtful || prospect == awaitsBroker
	v.device.Site.roll.enter(v.attempt.Client, *v.place, mayPassSoon && way > v.attempt.Way)
	if prospect != final {
		v.detour = &detour{site: v.device.Site, attempt: v.attempt, prospect: prospect, isOver: v.testFor(way, why), reset: v.reset}
		v.detours.add(v.detour)
	}
}

// testFor returns the function that reports whether a new connection might take a cheaper way.
func (v *visit) testFor(way ways.Way, why error) func() bool {
	if why == errUnproved {
		return func() bool { return v.wouldEndAtSite() && !v.needsProof() }
	}
	if way == ways.AtHub {
		return v.wouldEndAtSite
	}
	offer, prospect := v.offer, reasonOf(why).prospect
	return func() bool {
		switch {
		case v.checkFiles() != nil, v.unfitHello != nil && !v.canAnswer(v.unfitHello):
			return false
		case prospect == awaitsBroker:
			return v.isCured(why) || v.habits.canImitate(&offer)
		}
		return true
	}
}

// watch is [netstack.Interception.Watch].
func (v *visit) watch(client netstack.Stream, isDecrypted bool) netstack.Stream {
	if isDecrypted {
		return v.watcher.Watch(client, dialogue.Content)
	}
	return v.watcher.Watch(client, dialogue.Wire)
}

// noteOutcome records what the device has got out of the connection. The set-up has ended by then, or is its caller.
func (v *visit) noteOutcome(o ways.Outcome) {
	taken := ways.AtHub // Only a handshake with the hub can fail before the connection has a place.
	if v.place != nil {
		taken = v.place.way
	}
	o = v.correctOutcome(o)
	hasWorked := v.device.Site.roll.report(v.attempt, taken, o)
	v.hasWorked.Store(hasWorked || o == ways.Unclear)
}

// correctOutcome adds what the site's stream shows to what the bytes have shown.
func (v *visit) correctOutcome(o ways.Outcome) ways.Outcome {
	site := v.device.Asker
	mayBeInHandshake := v.isApproved && !v.hasFinished && !v.watcher.HasSpoken()
	switch {
	case o == ways.Used, o == ways.Refused, o == ways.Unfit:
		return o
	case v.ctx.Err() != nil:
		return ways.Unserved
	case mayBeInHandshake && site.IsAbandoned():
		return ways.NoHandshake
	case mayBeInHandshake, o == ways.NoHandshake && site != nil && !site.HasDelivered():
		return ways.Unserved
	case o == ways.NoLogin && v.blamesCopy && !v.watcher.HasGivenUp():
		return ways.Refused
	case o == ways.Denied && v.blamesCopy && !v.attempt.HasWorked: // If a copy has worked, the password is the likelier cause.
		return ways.Refused
	}
	return o
}

// leave ends the effect of take.
func (v *visit) leave() {
	v.detours.remove(v.detour)
	v.device.Site.roll.leave(v.device.Address, v.place, v.hasWorked.Load() && time.Since(v.began) <= maxShortVisit)
}
