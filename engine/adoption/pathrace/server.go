package pathrace

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"sheaf/engine/split/hosttcp"
	"sheaf/engine/ways"
	"sheaf/netstack"
)

const (
	// Connections in the tunnel are reset only once it has been down for outageGrace and graceTrips round trips.
	outageGrace = 10 * time.Second
	// returnInterval spaces the resets of direct connections, because each client answers with a handshake.
	returnInterval = 250 * time.Millisecond
	// Direct connections are reset only if the hub has been heard within freshness, because an idle tunnel can seem
	// to be up for minutes after it has failed.
	freshness = 10 * time.Second
)

// A Link describes the tunnel to the hub in use.
type Link struct {
	// Down is set while the tunnel carries nothing. Shutdown is set if the site's only hub has announced its shutdown.
	Down, Shutdown bool
	RTT            time.Duration
	// Heard is when the hub last showed that it is alive.
	Heard time.Duration
	// UpSince is when the hub's host began to answer, or zero while no connection to the hub works. Over TCP, the
	// tunnel can stay Down for a while longer, until the connections of all its lanes work.
	UpSince time.Duration
	// BackBy is when a hub that has announced its restart should be connected again. It is zero once that has passed.
	BackBy time.Duration
}

// PlausibleRTT returns the round-trip time for a [Link]. A stall inflates the smoothed RTT, and the devices would then
// wait for a multiple of the stall, so the shortest RTT limits the result. The shortest RTT is zero if it is not known.
func PlausibleRTT(smoothed, shortest time.Duration) time.Duration {
	const (
		factor   = 4
		queueing = 500 * time.Millisecond
	)
	if shortest == 0 {
		return smoothed
	}
	return min(smoothed, factor*shortest+queueing)
}

// A Tunnel opens the legs through the hub in use.
type Tunnel interface {
	// Dial connects a client to a server. It returns [netstack.ErrNoAnswer] if the tunnel cannot carry the attempt now.
	// If isOptimistic is set, Dial need not wait until the server has accepted.
	Dial(ctx context.Context, client, server netip.AddrPort, isOptimistic bool) (Leg, error)
	// SearchHub makes the tunnel look for the hub at once, because the link has been seen to work.
	SearchHub()
	// DiscardUnsent makes the tunnel drop what the hub has not received from a client's legs that have been reset.
	DiscardUnsent(client netip.Addr, server netip.AddrPort)
	// UploadPause reports whether split mode holds bytes of a connection that the client has ended,
	// and for how long the delivery of those bytes has made no progress. The bytes can outlast their leg.
	UploadPause(client netip.Addr, server netip.AddrPort) (pause time.Duration, hasUpload bool)
}

// A Dialer opens the legs on the direct path, whose route can depend on the client.
type Dialer interface {
	Dial(ctx context.Context, client, server netip.AddrPort) (Leg, error)
}

// A Splicer relays between two streams until they have ended, and closes both.
type Splicer interface {
	Splice(a, b netstack.Stream)
}

// The splicer flushes each end before it passes a reset on.
var (
	_ Stream = (*clientEnd)(nil)
	_ Stream = (*serverEnd)(nil)
)

// A Stepper calls [Server.Step], and observes the tunnel and the clients' handshakes.
type Stepper interface {
	Link() Link
	// OnAccept is called before a client is sent its SYN-ACK.
	OnAccept(client netip.AddrPort)
	// Wake asks for a step. It must not block.
	Wake()
}

// Config connects a Server to its gateway. The Server holds no lock while it calls the gateway's parts.
type Config struct {
	Address netip.AddrPort
	// Clock must return positive times.
	Clock func() time.Duration
	Log   *slog.Logger

	Tunnel  Tunnel
	Direct  Dialer
	Splicer Splicer
	Stepper Stepper
	Gate    Gate
}

// A Server holds a site's connections to one adopted server. It is safe for concurrent use.
type Server struct {
	cfg Config

	mu      sync.Mutex // mu guards the fields below.
	history history
	traffic trafficRecord
	survey  survey
	link    Link
	conns   connTable
	// probedOutage is the start of the last outage for which a probe was started. stopProbe is nil unless a probe is
	// running.
	probedOutage time.Duration
	stopProbe    context.CancelFunc
	nextReturn   time.Duration
	// isReturning is set while a direct connection waits for its reset. A new outcome can change the time of the
	// reset, so it must trigger a step.
	isReturning bool
	isClosed    bool

	probes sync.WaitGroup
}

// New returns a Server without connections.
func New(cfg Config) *Server {
	return &Server{cfg: cfg, history: newHistory(), conns: newConnTable()}
}

func (s *Server) now() time.Duration { return s.cfg.Clock() }

// Serve answers a client's request, and relays the connection until it or ctx ends.
func (s *Server) Serve(ctx context.Context, r hosttcp.Request) {
	client, _ := r.Addrs()
	now, link := s.observe()
	c := newConn(ctx, s, client, now)
	s.mu.Lock()
	if s.isClosed {
		c.cancel()
	}
	c.race, c.plan = s.history.begin(now, client.Addr())
	if s.history.isDoubted(client.Addr()) {
		c.watcher.Pace(link.headStart())
	}
	s.supersede(client.Addr())
	s.conns.add(c)
	s.mu.Unlock()

	c.serve(r)
	s.remove(c)
}

// remove forgets a connection that has ended.
func (s *Server) remove(c *conn) {
	client := c.client
	ended := sender{client: client, kind: c.kind()}
	hasUpload := !s.hasDelivered(ended)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns.remove(c)
	if hasUpload && c.path == pathTunnel {
		s.history.device(s.now(), client.Addr()).uploader = ended
	}
	if d := s.history.devices[client.Addr()]; d != nil && d.directAt != 0 && c.path == pathDirect {
		s.history.directDevice(s.now(), client.Addr()).directAt = s.now()
	}
}

// supersede notifies a client's undecided races that the client has begun another connection. The caller holds mu.
func (s *Server) supersede(client netip.Addr) {
	for _, c := range s.conns.unordered[client] {
		if c.path != pathUndecided {
			continue
		}
		select {
		case c.superseded <- struct{}{}:
		default:
		}
	}
}

// observe reads the state of the tunnel, and returns the time and the conditions for a race.
func (s *Server) observe() (time.Duration, conditions) {
	link := s.cfg.Stepper.Link()
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	s.link = link
	s.history.observe(now, link)
	return now, s.history.conditions(link)
}

// dialDirect opens a direct leg. A success shows that the link works, so a tunnel that is
// down is asked to look for the hub.
func (s *Server) dialDirect(ctx context.Context, client netip.AddrPort) (Leg, error) {
	began := s.now()
	stream, err := s.cfg.Direct.Dial(ctx, client, s.cfg.Address)
	if err != nil {
		s.noteDialTime(client.Addr(), never)
		return nil, err
	}
	s.noteDialTime(client.Addr(), s.now()-began)
	s.searchHub()
	return stream, nil
}

// noteDialTime records how long a client's direct leg took to connect, or never if it has not connected.
func (s *Server) noteDialTime(client netip.Addr, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.history.device(s.now(), client).dialTime = took
}

// searchHub makes a tunnel that is down look for the hub, unless the link has worked throughout the outage.
func (s *Server) searchHub() {
	s.mu.Lock()
	isUseful := s.history.down && !s.history.isBypassed
	s.mu.Unlock()
	if isUseful {
		s.cfg.Tunnel.SearchHub()
	}
}

func (s *Server) expectsHello() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.history.expectsHello
}

// place records the path that a connection has chosen.
func (s *Server) place(c *conn, way path, cause Cause) {
	s.mu.Lock()
	if c.path == pathUndecided {
		c.path = way
		c.placedAt = s.now()
		c.isTentative = c.plan.attempt.IsTentative
	}
	s.conns.place(c)
	if c.path == pathDirect {
		s.history.wentDirect(c.placedAt, c.began, c.client.Addr(), c.plan, cause)
	}
	s.mu.Unlock()
	if way == pathDirect {
		s.discardStaleOf(c.client.Addr())
		s.cfg.Stepper.Wake()
	}
}

// noteOutcome records the outcome of a device's connection. A failure that the link or the gateway has caused does
// not count against the path. The race judges a silent tunnel, but nothing else judges a silent direct path.
func (s *Server) noteOutcome(c *conn, o ways.Outcome) {
	now, conditions := s.observe()
	isCutOff := c.isCutOff(conditions)
	seen := c.watcher.Evidence()
	s.mu.Lock()
	if o == ways.Used && c.path == pathTunnel && !isCutOff && s.history.doubt(now, c.identity(), seen) {
		o = ways.NoLogin
	}
	switch {
	case isCutOff && o != ways.Used, c.path == pathUndecided:
		o = ways.Unserved
	case c.path == pathDirect && o == ways.Unserved && c.watcher.Program() != ways.AnyProgram:
		o = ways.NoLogin
	}
	s.history.witnessed(now, c.client.Addr(), c.path, o, seen)
	hasWorked := s.history.judged(now, c.plan, c.watcher.Program(), c.path, o)
	c.isTentative = c.isTentative && !hasWorked
	needsStep := c.path == pathDirect || (hasWorked && c.plan.attempt.IsTentative) || s.isReturning
	s.mu.Unlock()
	if needsStep {
		s.cfg.Stepper.Wake()
	}
}

func (s *Server) noteServerDown() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.history.failedOnBothPaths(s.now())
}

func (s *Server) noteMuteIgnored() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.history.ignoresMuteUntil = s.now() + muteTime
}

func (s *Server) lose(c *conn, cause Cause) {
	if c.isConfined.Load() {
		return
	}
	client := c.identity()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.history.lose(s.now(), client, cause)
}

// noteAnswer records that the server has sent its first bytes on a path.
func (s *Server) noteAnswer(c *conn, way path, a answer) {
	s.mu.Lock()
	now := s.now()
	h := &s.history
	wasFailing := h.failures() > 0
	wasAvoided := h.avoidsTunnel(now, a.client.Address)
	if way == pathTunnel {
		h.answeredInTunnel(a)
	} else {
		h.answeredDirectly(now, a)
	}
	isAvoided := h.avoidsTunnel(now, a.client.Address)
	cause := h.cause
	s.mu.Unlock()
	if isAvoided && !wasAvoided {
		s.cfg.Log.Warn("new connections to an adopted server use the direct path", "why", cause)
	}
	if wasFailing || way == pathDirect {
		s.cfg.Stepper.Wake()
	}
}

// Step resets the connections that have a better path. It returns whether the hub should be pinged, and when the next
// step is due unless the tunnel's state changes or [Stepper.Wake] is called.
func (s *Server) Step() (needsPing bool, deadline time.Duration) {
	now, _ := s.observe()
	s.surveyOutage(now)
	s.discardStale()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.history.down && !s.isClosed {
		return false, s.followOutage(now)
	}
	s.endProbe()
	return s.returnOne(now)
}

// outageTimes returns when the probe of the current outage starts, and when its resets are due. The caller holds mu.
func (s *Server) outageTimes() (probeAt, due time.Duration) {
	// A hub that is heard still carries messages, although its other lane is down.
	due = max(s.history.since, s.link.Heard) + outageGrace + graceTrips*s.link.RTT
	due = max(due, s.link.BackBy)
	probeAt = due
	if s.history.isBypassed {
		// A race has already tested the direct path, but only a probe makes the hub end its own connections.
		// That probe ends just before the resets, so that the wills precede the new logins.
		_, oldest := ProbeAges(s.link.RTT, s.link.RTT)
		probeAt -= oldest
	}
	return probeAt, due
}

// followOutage resets the connections in the tunnel once the direct path is known to work. The caller holds mu.
func (s *Server) followOutage(now time.Duration) (deadline time.Duration) {
	probeAt, due := s.outageTimes()
	if now < probeAt {
		return probeAt
	}
	if !s.isSurveyed() { // The history has changed during this step.
		return now
	}

	for c := range s.conns.all() {
		if c.path != pathTunnel || c.isConfined.Load() {
			continue
		}
		// After a race, a probe serves only the hub, which must not reset the connections that the site keeps.
		isProbeUseful := !s.history.isBypassed || !s.survey.keepsSome
		if s.probedOutage != s.history.since && isProbeUseful {
			s.startProbe(c.client)
		}
		if s.history.isBypassed && now >= due {
			c.reset()
		}
	}
	if now < due {
		return due
	}
	return never
}

// returnOne resets the next direct connection that is due to return to the tunnel. The caller holds mu.
func (s *Server) returnOne(now time.Duration) (needsPing bool, deadline time.Duration) {
	var next *conn
	deadline = never
	for c := range s.conns.direct {
		if c.path != pathDirect || c.hasClientEnded.Load() { // A reset would only cut off its last bytes.
			continue
		}
		due := max(s.history.returnTime(c.owner(), c.placedAt), s.nextReturn)
		if due < deadline || (due == deadline && next != nil && s.trialsOf(c) < s.trialsOf(next)) {
			next = c
			deadline = due
		}
	}
	s.isReturning = next != nil
	switch {
	case now < deadline:
		return false, deadline
	case now-s.link.Heard > freshness:
		return true, now + freshness
	}
	s.history.returned(now, next.owner())
	next.reset()
	s.nextReturn = now + returnInterval
	return false, s.nextReturn
}

func (s *Server) trialsOf(c *conn) int { return s.history.ledger.Trials(c.owner()) }

// reset resets a connection at both hosts. The caller holds the server's lock.
func (c *conn) reset() {
	c.path = pathEnded
	c.cancel()
}

// Reset resets the connections of all clients except those that keep selects, and forgets those clients. They may
// connect directly from now on, without the gateway.
func (s *Server) Reset(keep func(client netip.Addr) bool) {
	now, _ := s.observe()
	defer s.discardStale()
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns.all() {
		if !keep(c.client.Addr()) {
			s.history.device(now, c.client.Addr())
			c.reset()
		}
	}
	s.history.ledger.Forget(keep)
	for client, d := range s.history.devices {
		if !keep(client) {
			*d = device{wentDirectAt: now, leftover: d.leftover}
		}
	}
}

// Reconnect forgets all failures, and makes the next steps return the direct connections to the tunnel.
func (s *Server) Reconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.history.hurry(s.now())
}

// Close ends the races and the probe, and answers no further request. Connections whose path has been chosen continue.
func (s *Server) Close() {
	s.mu.Lock()
	s.isClosed = true
	s.endProbe()
	for c := range s.conns.all() {
		if c.path == pathUndecided {
			c.reset()
		}
	}
	s.mu.Unlock()
	s.probes.Wait()
}
