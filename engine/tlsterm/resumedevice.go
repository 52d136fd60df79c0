package tlsterm

import (
	"context"
	"crypto/x509"
	"errors"
	"time"

	"sheaf/engine/tlsterm/keyless"
	"sheaf/engine/ways"
	"sheaf/internal/base/carryover"
	"sheaf/netstack"
)

// This file carries a device's way over a restart of its hub.

// storedReasons has the names under which the reasons are saved.
var storedReasons = map[string]*reason{
	"unreadable":           errUnreadable,
	"expired":              errExpired,
	"other certificate":    errOtherCertificate,
	"asks for certificate": errAsksForCertificate,
	"has certificate":      errHasCertificate,
	"no copy":              errNoCopy,
	"copy refused":         errCopyRefused,
	"staples":              errStaples,
	"other name":           errOtherName,
	"no common suite":      errNoCommonSuite,
	"broker handshake":     errBrokerHandshake,
	"forbidden":            errForbidden,
	"fails decrypted":      errFailsDecrypted,
	"packet mode":          errPacketMode,
	"signing off":          reasonOf(ErrSigningOff),
	"further names":        errFurtherNames,
	"unproved":             errUnproved,
	"long chain":           errLongChain,
	"needs retry":          errNeedsRetry,
	"not asked":            errNotAsked,
	"signature limit":      errSignatureLimit,
}

// A savedStream is a device's stream that also saves the connection's way.
type savedStream struct {
	netstack.Stream
	conn *deviceConn
}

// Flush lets the relay deliver the bytes that a reset would discard.
func (s savedStream) Flush() { netstack.Flush(s.Stream) }

// Parts implements [carryover.Saver].
func (s savedStream) Parts() []carryover.Part {
	return carryover.PartsOf(s.Stream, carryover.SaveFunc(func(to carryover.Slot) error {
		to.Relay.Way = s.conn.saveWay()
		return nil
	}))
}

// saveWay returns nil for a connection whose client has sent nothing that could decide its way.
func (c *deviceConn) saveWay() *carryover.HubWay {
	if c.placement == nil {
		return nil
	}

	saved := &carryover.HubWay{
		Way: uint8(c.placement.way), Why: c.placement.why, Program: uint64(c.attempt.Client.Program), HasCopy: c.hasCopy,
	}
	for name, r := range storedReasons {
		if r == c.placement.reason {
			saved.Reason = name
		}
	}
	if c.detour != nil {
		saved.Offer = carryover.Offer(c.offer)
	}
	if c.detour != nil && c.detour.recheck != nil {
		saved.UnknownLeaf = c.detour.recheck.unknown.Raw
	}
	return saved
}

// Resume counts a connection of the hub's previous process on its way, and moves it to a cheaper one when that is due.
// It replaces the client's stream, and returns a context that ends when the connection must be reset. The caller must
// call done when the connection has ended.
func (s *StandIn) Resume(ctx context.Context, d *Device, r *netstack.Resumed) (_ context.Context, done func(), _ error) {
	saved := r.Saved.Way
	way := ways.Way(saved.Way)
	isValid := int(way) < len(statusWays) && (way == ways.AtSite) == (saved.Why == "")
	switch {
	case !isValid:
		return nil, nil, errors.New("the saved way of the device is damaged")
	case saved.HasCopy && s.ca.current() == nil:
		return nil, nil, errNoAuthority
	}

	c := s.newDeviceConn(ctx, d)
	c.choose(ways.Program(saved.Program))
	c.attempt.Way = way // The ledger has already recorded a detour.
	c.offer = keyless.Offer(saved.Offer)
	c.hasCopy = saved.HasCopy
	c.take(way, restoreReason(saved))

	r.Client.Stream = savedStream{r.Client.Stream, c}
	return c.ctx, func() {
		c.reset()
		c.leave()
	}, nil
}

// restoreReason returns an error that is like the one that saveWay has described. It is nil for the cheapest way.
func restoreReason(saved *carryover.HubWay) error {
	if saved.Why == "" {
		return nil
	}
	if leaf, err := x509.ParseCertificate(saved.UnknownLeaf); err == nil {
		return unknownKeyError{leaf}
	}

	r := storedReasons[saved.Reason]
	switch {
	case r == nil:
		return errors.New(saved.Why)
	case r.text == saved.Why:
		return r
	}
	return wordedReason{saved.Why, r}
}

// A wordedReason is a reason with the text of an error that has wrapped it.
type wordedReason struct {
	text   string
	reason *reason
}

func (e wordedReason) Error() string { return e.text }
func (e wordedReason) Unwrap() error { return e.reason }

// Count is like [Served.Count] for a session that the hub terminates.
func (s *StandIn) Count(run func()) func() { return Served{front: s.front}.Count(run) }

// Save adds the ways that the site's devices have earned to a grant.
func (s *Site) Save(to *carryover.Grant) {
	t := &s.tracker
	to.Clock = t.lock()
	defer t.mu.Unlock()
	to.Ways = t.ledger.Save()
}

// Restore undoes Save, before the site's first connection.
func (s *Site) Restore(saved *carryover.Grant) {
	t := &s.tracker
	t.lock()
	defer t.mu.Unlock()
	t.start = time.Now().Add(-max(saved.Clock, time.Nanosecond))
	t.ledger.Restore(&saved.Ways)
}
