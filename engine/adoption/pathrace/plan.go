package pathrace

import (
	"net/netip"
	"time"

	"sheaf/engine/ways"
)

// A plan says which path a client's new connection tries first, and why.
type plan struct {
	// attempt has the ledger's choice. It is zero if the race prefers the direct path for another reason.
	attempt ways.Attempt
	// lost is why the client's previous attempt failed. It is set only if that failure is the reason for preferring the
	// direct path.
	lost Cause
	// presumed is the program for which the direct path is preferred, or AnyProgram if the preference applies to all
	// programs at the address.
	presumed ways.Program
}

// isChosen reports whether the ledger has chosen the path that a connection has taken.
func (p plan) isChosen(taken path) bool {
	return p.attempt.Client.Address.IsValid() && (p.attempt.Way == ways.Direct) == (taken == pathDirect)
}

// begin returns the race and the plan for a client's new connection.
func (h *history) begin(now time.Duration, client netip.Addr) (r race, p plan) {
	r = race{began: now, mayRetry: h.serverDownAt != 0 && now-h.serverDownAt < serverDownTime}
	r.ignoresMute = now < h.ignoresMuteUntil
	d := h.devices[client]
	if d != nil {
		p.lost = d.lost
		d.lost = CauseNone
	}
	switch {
	case h.avoidsTunnel(now, client):
	case p.lost == CauseClosed: // The server may have objected to what that program has sent.
		p.presumed = d.lostBy
	case p.lost == CauseNone:
		p.attempt = h.ledger.Presume(now, client)
	}
	if p.isChosen(pathDirect) {
		p.presumed = p.attempt.Client.Program
		d = h.device(now, client)
		r.isGuess = p.attempt.IsTentative || d.dialTime == never || d.displaced.mayBeHarmless()
		r.hasWorked = !p.attempt.IsTentative
		r.dialTime = d.dialTime
	}
	r.prefersDirect = !p.isChosen(pathTunnel)
	r.awaitsProgram = p.presumed != ways.AnyProgram
	return r, p
}

// correct returns the revised plan for a connection whose first bytes have identified its program.
func (h *history) correct(now time.Duration, p plan, client ways.Client) plan {
	switch {
	case client.Program == p.presumed:
		return p
	case p.lost != CauseNone:
		return plan{attempt: h.ledger.Choose(now, client)}
	}
	return plan{attempt: h.ledger.Identify(p.attempt, client.Program)}
}

// checkPresumption lets a race prefer the tunnel after all, if the direct path was meant for another program.
func (c *conn) checkPresumption(now time.Duration) {
	if !c.race.awaitsProgram {
		return
	}
	client := c.identity()
	if client.Program == ways.AnyProgram {
		return
	}
	s := c.server
	s.mu.Lock()
	defer s.mu.Unlock()
	c.plan = s.history.correct(now, c.plan, client)
	c.race.awaitsProgram = false
	c.race.prefersDirect = !c.plan.isChosen(pathTunnel)
}

// identity returns the connection's client. Its program is AnyProgram until the first bytes have identified it.
func (c *conn) identity() ways.Client {
	return ways.Client{Address: c.client.Addr(), Program: c.watcher.Program()}
}

// owner returns the client whose record in the ledger determines when a direct connection is reset.
// The caller holds the server's lock.
func (c *conn) owner() ways.Client {
	if c.plan.isChosen(pathDirect) {
		return c.plan.attempt.Client
	}
	return c.identity()
}
