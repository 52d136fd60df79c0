package health

import (
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/observe"
	"sheaf/engine/observe/logins"
	"sheaf/engine/observe/reply"
)

// isShutOut reports whether clients have tried to use a broker, and none is known to get in on any path.
func (e Reachability) isShutOut() bool {
	hasFailed := len(e.Lockouts) > 0 ||
		e.Bypass.isTurnedAway() ||
		slices.ContainsFunc(e.Attempts, e.isFailureAtBroker) ||
		slices.ContainsFunc(e.Logins.Clients, e.isRefusedByBroker)
	if !hasFailed || e.Logins.IsPartial || e.Bypass.mayHaveClients() {
		return false
	}
	return !slices.ContainsFunc(e.Logins.Clients, e.mayBeIn) && !slices.ContainsFunc(e.Attempts, e.isUnfollowedSuccess)
}

// isRefusedByBroker reports whether a client's failed login counts against its site. A WebSocket on another port than a
// broker's may be that of a browser.
func (e Reachability) isRefusedByBroker(c logins.Client) bool {
	mayBeBrowser := c.IsOnlyWebSocket && !e.Access.isBroker(c.Server)
	return c.Result.Failed() && !mayBeBrowser && !e.isForbiddenInTunnel(c)
}

// isForbiddenInTunnel reports whether an adopted server has refused a client as it refuses an unknown address. The
// client then tries the direct path, where its site needs up to two minutes to see whether it gets in.
func (e Reachability) isForbiddenInTunnel(c logins.Client) bool {
	return c.Result == logins.Refused && c.Reason == reply.Forbidden && e.Access.isAdopted(c.Server)
}

func (e Reachability) isFailureAtBroker(a observe.Attempt) bool {
	return a.Client.IsValid() && !a.IsProbe && a.Result.Failed() && e.Access.isAtBroker(a)
}

// mayBeIn reports whether a client is connected, or has got in and has been heard since its server was last down.
func (e Reachability) mayBeIn(c logins.Client) bool {
	// A handshake ends before the client has named itself, so its failure has a record of its own.
	isLaterAttempt := func(o logins.Client) bool {
		return o.Result == logins.Aborted && o.Address == c.Address && o.Server == c.Server && o.At > c.HeardAt
	}
	hasFailed := c.Result.Failed() || c.Visits.IsProblem() || e.isLockedOut(c.Address, c.Server) ||
		slices.ContainsFunc(e.Logins.Clients, isLaterAttempt)
	return c.IsConnected || (!hasFailed && !e.hasFailedSince(c.Server, c.HeardAt))
}

// isUnfollowedSuccess reports whether a client has connected to a server without a known login, and nothing shows that
// the server has failed since.
func (e Reachability) isUnfollowedSuccess(a observe.Attempt) bool {
	isSuccess := isClientSuccess(a) && e.Access.isBroker(a.Server) && !e.isLockedOut(a.Client, a.Server)
	return isSuccess && !e.isFollowed(a) && !e.hasFailedSince(a.Server, a.At)
}

// isFollowed reports whether the logins have a record of an attempt's client and server.
func (e Reachability) isFollowed(a observe.Attempt) bool {
	return slices.ContainsFunc(e.Logins.Clients, func(c logins.Client) bool {
		return c.Address == a.Client && c.Server == a.Server
	})
}

// hasFailedSince reports whether a server has been down after a success.
func (e Reachability) hasFailedSince(server netip.AddrPort, success time.Duration) bool {
	return slices.ContainsFunc(e.Attempts, func(a observe.Attempt) bool {
		return a.Server == server && a.At > success && isDown(a.Result)
	})
}

// isPortClosedSince reports whether a server has been down after the given time, and has accepted no connection since.
// A probe that gets no answer does not show that, because a firewall may admit only the clients.
func (e Reachability) isPortClosedSince(server netip.AddrPort, at time.Duration) bool {
	at = max(at, e.lastSuccess(server).At)
	return slices.ContainsFunc(e.Attempts, func(a observe.Attempt) bool {
		return a.Server == server && a.At > at && isDown(a.Result) &&
			(a.Client.IsValid() || a.Result == observe.Refused)
	})
}

// isDown reports whether a result is what a server that does not run would give.
func isDown(r observe.Result) bool {
	return r == observe.Refused || r == observe.Silent || r == observe.Unreachable
}
