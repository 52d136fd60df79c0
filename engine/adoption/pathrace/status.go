package pathrace

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/status/waycount"
	"sheaf/engine/ways"
)

// A Status says which paths the connections to a server take.
type Status struct {
	// Down is set while the tunnel is down. IsBypassed is set once the direct path has been shown to work during that
	// outage.
	Down, IsBypassed bool
	// IsFailing is set if the tunnel is up, but a connection has failed in it and none has succeeded since.
	IsFailing bool
	// Direct counts the devices on the direct path, and Cause is the last reason why one has taken it.
	Direct int
	Cause  Cause
	// DirectWhy is the reason to show for those devices. It names their addresses if it lies with certain clients.
	DirectWhy string
	// Since is when the tunnel went down or last failed. Retry is when new connections will try the tunnel first again.
	Since, Retry time.Duration
}

// Lockouts returns the devices that have failed on both paths, if their last attempt is younger than maxAge.
func (s *Server) Lockouts(maxAge time.Duration) []ways.Lockout {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	all := s.history.ledger.Lockouts(now, maxAge)
	turnedAway := s.turnedAway(now)
	for _, l := range all {
		delete(turnedAway, l.Client)
	}
	for client, at := range turnedAway {
		if now-at < maxAge {
			all = append(all, ways.Lockout{Client: client, Failure: ways.NoLogin, Age: now - at})
		}
	}
	return all
}

// turnedAway returns the time of the last attempt for each address that the server turns away on the direct path.
// It omits an address with a connection that has lasted for longer than a refusal takes. The caller holds mu.
func (s *Server) turnedAway(now time.Duration) map[netip.Addr]time.Duration {
	all := map[netip.Addr]time.Duration{}
	hasLasted := func(c *conn) bool {
		isOpen := (c.path == pathDirect || c.path == pathTunnel) && !c.hasClientEnded.Load()
		return isOpen && now-c.placedAt >= raceTime
	}
	for client, d := range s.history.shownDevices(now) {
		if d.logins.isTurnedAway() && !slices.ContainsFunc(s.conns.byClient[client], hasLasted) {
			all[client] = d.logins.failedDirectlyAt
		}
	}
	return all
}

// Status returns the current state.
func (s *Server) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	h := &s.history
	failures, avoidUntil := h.ledger.PathFailures()
	t := Status{
		Down:       h.down,
		IsBypassed: h.isBypassed,
		Cause:      h.cause,
		Since:      max(h.since, h.failedAt),
		Retry:      avoidUntil,
	}
	turnedAway := s.turnedAway(now)
	var served, refused []netip.Addr
	for client, devices := range s.countDirect(now) {
		switch at := turnedAway[client]; {
		case at == 0:
			served = append(served, client)
			t.Direct += devices
		case isCurrent(now, at):
			// The server turns this address away. It counts all the same while it keeps trying, because the hub learns
			// of the refusals only from the reason that accompanies the count.
			refused = append(refused, client)
			t.Direct++
		}
	}
	t.DirectWhy = h.reasonFor(served)
	if len(served) == 0 && len(refused) > 0 {
		t.DirectWhy = waycount.Reason(waycount.TurnedAway, refused)
	}
	t.IsFailing = !h.down && failures > 0 && (t.Direct > 0 || now < avoidUntil)
	return t
}

// countDirect counts the devices on the direct path by their address. The caller holds mu.
func (s *Server) countDirect(now time.Duration) map[netip.Addr]int {
	devices := map[netip.Addr]int{}
	for c := range s.conns.direct {
		if c.path == pathDirect && !c.isTentative {
			devices[c.client.Addr()]++
		}
	}
	for client, d := range s.history.shownDevices(now) {
		if d.isCountedAsDirect(now) {
			devices[client] = max(devices[client], 1)
		}
	}
	return devices
}

// reasonFor says why some clients are on the direct path. The text does not depend on which of them has connected last,
// because each change is sent to the hub.
func (h *history) reasonFor(clients []netip.Addr) string {
	byCause := map[Cause][]netip.Addr{}
	for _, client := range clients {
		if d := h.devices[client]; d != nil && !d.isDiverted && d.displaced.liesWithClient() {
			byCause[d.displaced] = append(byCause[d.displaced], client)
		}
	}
	if !h.cause.liesWithClient() || len(byCause) == 0 {
		return h.cause.String()
	}
	cause := slices.Min(slices.Collect(maps.Keys(byCause)))
	return waycount.Reason(cause.String(), byCause[cause])
}
