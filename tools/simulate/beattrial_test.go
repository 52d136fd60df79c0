//go:build linux

package simulate

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
)

// These are the promises about keepalives, beside wrongMessage, lost and unnoticed.
const (
	falseConfirmation promise = "a pong confirms a message that has not arrived"
	disconnected      promise = "a connection ends that lasts without sheaf"
)

// A beatTrial is one run of a case of keepalives, with gateways or over a plain link. Each client has a server address
// of its own, by which the server knows what that client sends.
type beatTrial struct {
	*beatCase
	fleet *trial     // fleet configures the gateways and inflicts the faults. It has no hosts.
	plain *beatTrial // plain is the finished run without gateways, if this run is compared with one.
	// observe, if it is set, runs beside the hosts.
	observe func(*world)

	w     *world
	mu    sync.Mutex // mu guards the hosts. It is not held during calls into TCP.
	conns []*beatConn
}

// A beatConn is the connection of one client.
type beatConn struct {
	*beatTrial
	*beatClient
	number int
	hosts  [2]*beatHost // hosts is indexed by role.
}

func (c *beatConn) String() string { return fmt.Sprintf("client %d (%s)", c.number, c.Library) }

func (c *beatConn) server() netip.AddrPort {
	return netip.AddrPortFrom(lanAddr(1, c.number, false), c.library().protocol.port)
}

func newBeatTrial(test testing.TB, c *beatCase) *beatTrial {
	t := &beatTrial{beatCase: c}
	t.fleet = newTrial(test, &scenario{
		Seed: c.Seed, Link: c.Link, Carriers: c.Carriers, Windows: c.Windows, Faults: c.Faults,
		Sites: 1, Managed: c.AdoptsTLS, Metered: c.Metered,
	})
	t.fleet.settings.heartbeat = c.Heartbeat

	for i := range c.Clients {
		conn := &beatConn{beatTrial: t, beatClient: &c.Clients[i], number: i}
		for r, timers := range conn.timers() {
			conn.hosts[r] = &beatHost{beatConn: conn, hostTimers: timers, role: role(r), margin: never, cancel: func() {}}
		}
		t.conns = append(t.conns, conn)
	}
	return t
}

func (t *beatTrial) locked(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
}

func (t *beatTrial) plainPlan() *plan {
	p := t.fleet.plainPlan()
	p.setUp = t.setUp
	p.script = t.run
	// Without gateways, only the faults of the link itself remain.
	p.faults = slices.DeleteFunc(p.faults, func(f fault) bool { return f.begin != nil || f.blocks != "" })
	return p
}

func (t *beatTrial) splitPlan() *plan {
	p := t.fleet.splitPlan()
	p.adopts = t.AdoptsTLS
	p.setUp = t.setUp
	p.script = t.run
	p.configure = t.configure
	if t.DeviceAddresses {
		p.prepare = t.hostServers
	}
	return p
}

func (t *beatTrial) setUp(w *world) {
	t.w = w
	t.fleet.w = w
	if t.AdoptsTLS {
		t.fleet.certificate = newBrokerCertificate(t.fleet.test, w.dir)
		t.fleet.serverTLS = t.fleet.certificate.server
	}
	t.fleet.connectLANs()
	if t.AdoptsTLS && !w.plan.plain {
		router := newSiteRouter(t.fleet.lans[0], t.fleet.lans[1], false)
		router.hasOneHost = true
		router.onInstall = func() {}
	}
}

func (t *beatTrial) configure(s *site, c *engine.Config) {
	t.fleet.configure(s, c)
	c.Protocols = []string{fmt.Sprint("auto@", webSTOMPPort)}
	switch {
	case !t.AdoptsTLS:
	case !s.isHub:
		c.Peers[0].Allowed = subnets(2) // The site has no route to the servers.
	default:
		c.TUN = &config.TUN{Address: engine.Prefixes{{Prefix: netip.MustParsePrefix("10.99.0.1/24")}}}
		for _, conn := range t.conns {
			c.Sites.Adopt = append(c.Sites.Adopt, conn.server().String())
			c.Adoptions = append(c.Adoptions, t.fleet.certificate.adoptions(conn.server(), tlsEndsAtSite)...)
		}
		setDeviceAddresses(c, t.DeviceAddresses)
	}
}

// hostServers gives the hub's host the servers' addresses.
func (t *beatTrial) hostServers(s *site, g *engine.Gateway) {
	if s.isHub {
		addOwnAddresses(s, g, t.serverAddrs()...)
	}
}

func (t *beatTrial) serverAddrs() (addrs []netip.Addr) {
	for _, c := range t.conns {
		addrs = append(addrs, c.server().Addr())
	}
	return addrs
}

func (t *beatTrial) run(w *world) {
	w.note("RUN with the plain link: %v", w.plan.plain)
	var ports []uint16
	for _, c := range t.conns {
		ports = append(ports, c.server().Port())
	}
	devices, servers := t.fleet.lans[0].boot(lanAddr(0, 0, false)), t.fleet.lans[1].boot(t.serverAddrs()...)
	defer devices.powerOff()
	defer servers.powerOff()
	slices.Sort(ports)
	for _, port := range slices.Compact(ports) {
		go t.accept(servers.listen(port, func(io.Closer) {}))
	}

	var running sync.WaitGroup
	for _, c := range t.conns {
		go c.connect(devices)
		running.Go(c.conclude)
	}
	if t.observe != nil {
		t.observe(w)
	}
	running.Wait()
	w.pollFor(never, func() bool { return read(w, &w.pending) == 0 })
	w.pollFor(max(recoveryDeadline, t.noticeDeadline()-w.now()), t.areHostsDone)
	t.closeSockets()
	w.checkRelease(func() bool { return true })
}

func (t *beatTrial) accept(l *tcpListener) {
	for {
		conn, err := l.AcceptTCP()
		if err != nil {
			return
		}
		local := conn.LocalAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
		c := t.conns[slices.IndexFunc(t.conns, func(c *beatConn) bool { return c.server().Addr() == local })]
		go c.serve(conn)
	}
}

func (c *beatConn) serve(conn net.Conn) {
	if c.AdoptsTLS {
		conn = tls.Server(conn, c.fleet.certificate.server)
	}
	socket := newBeatSocket(conn, serverRole, 0)
	if err := socket.logIn(c.beatClient); err != nil { // The client reports that, unless a gateway has only tested the server.
		conn.Close()
		return
	}
	c.hosts[serverRole].serve(socket)
}

func (c *beatConn) connect(m *machine) {
	c.w.sleepUntil(c.Begin)
	ctx, cancel := context.WithTimeout(c.w.ctx, minute)
	defer cancel()
	h := c.hosts[clientRole]
	var conn net.Conn
	conn, err := m.dialFrom(ctx, firstPortOf(0)+uint16(c.number), c.server())
	if err != nil {
		c.locked(func() { h.endLocked(err) })
		return
	}
	if c.AdoptsTLS {
		conn = tls.Client(conn, c.fleet.certificate.client)
	}
	socket := newBeatSocket(conn, clientRole, c.Seed+uint64(c.number))
	if err := socket.logIn(c.beatClient); err != nil {
		c.locked(func() { h.endLocked(err) })
		conn.Close()
		return
	}
	h.serve(socket)
}

// conclude ends the session as planned.
func (c *beatConn) conclude() {
	c.w.sleepUntil(c.End)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.Freezes {
		c.hosts[c.Frozen].stopLocked(nil)
	} else {
		c.hosts[clientRole].sayGoodbyeLocked(c.Linger)
	}
}

// noticeDeadline returns by when docs/reference/guarantees.md lets the last host notice that its peer has frozen. That
// is two intervals later than without gateways. It can lie beyond recoveryDeadline, because a host's own timeout can.
func (t *beatTrial) noticeDeadline() (deadline time.Duration) {
	if t.plain == nil {
		return 0
	}
	for _, c := range t.plain.conns {
		for _, h := range c.hosts {
			if c.Freezes && h.failure != nil {
				deadline = max(deadline, h.endedAt+2*c.Interval+t.allowance())
			}
		}
	}
	return deadline
}

// areHostsDone reports whether every host has ended that has a way to learn of its connection's end.
func (t *beatTrial) areHostsDone() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.conns {
		if slices.ContainsFunc(c.hosts[:], (*beatHost).mustEnd) {
			return false
		}
	}
	return true
}

// mustEnd reports whether a host still runs although its peer has left, or although its own timers must notice that
// the peer has frozen.
func (h *beatHost) mustEnd() bool {
	if h.state == hasEnded || h.state == loggingIn {
		return false
	}
	hasTimeout := h.silenceLimit > 0 || slices.ContainsFunc(h.beats[:], func(t beatTimer) bool { return t.answerWithin > 0 })
	return hasTimeout || !h.Freezes
}

// closeSockets ends the hosts that still run, and closes the sockets of those that have frozen.
func (t *beatTrial) closeSockets() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.conns {
		for _, h := range c.hosts {
			if h.mustEnd() && !t.w.plan.plain {
				t.w.find(unnoticed, "the %v of %v", h.role, c)
			}
			h.stopLocked(nil)
			if h.socket != nil {
				go h.socket.conn.Close()
			}
		}
	}
}

// allowance returns by how much docs/reference/guarantees.md lets the gateways delay a host's bytes beyond what a plain
// link does. That is a round trip and a quarter of a burst, and the time to repair a loss or to recover from a fault.
func (c *beatCase) allowance() time.Duration {
	burst := 0
	for _, client := range c.Clients {
		for _, t := range client.Traffic {
			burst += t.Burst * t.Size
		}
	}
	recovery := onlyIf(c.Link.Loss > 0, lossAllowance)
	for _, f := range c.Faults {
		switch f.Kind {
		case "reordering":
			recovery += sec
		case "blackout", "blackout-one-way", "stall", "set-heartbeat":
			recovery += 3*sec + 6*c.Link.RTT()
		case plannedRestart.name: // The run without gateways has no pause.
			recovery = max(recovery, c.restartPause())
		case "loss", "bursts":
			recovery += lossAllowance
		default: // Only the site can end these faults, and an idle one notices them through its heartbeat.
			recovery += max(c.Heartbeat, liveness) + 40*sec
		}
	}
	return c.Link.RTT() + c.Link.TransmissionTime(burst)/4 + recovery
}

// lossAllowance is how long a lost packet may wait for its repair, by the manual.
const lossAllowance = 10 * sec

// latestArrival returns when bytes that arrive at a time over a plain link may arrive instead, before any allowance.
//
// By docs/reference/guarantees.md, each exchange can take a round trip longer. The connection's set-up and its login thus
// shift a host's timers, and a ping is a third exchange. Bytes that have only just escaped an outage may then wait for
// its end. That includes the bytes that were already on the link when it began.
func (c *beatCase) latestArrival(at time.Duration) time.Duration {
	const exchanges = 3
	latest := at
	for _, f := range c.Faults {
		isOutage := f.Kind == "blackout" || f.Kind == "blackout-one-way" || f.Kind == "stall"
		hasJustEscaped := at >= f.At-exchanges*c.Link.RTT() && at <= f.At+c.Link.RTT()
		if isOutage && hasJustEscaped {
			latest = max(latest, f.At+f.Length)
		}
	}
	return latest
}

// compareWith makes the run comparable with a finished one without gateways. A host that has come closer to a timeout
// there than the case's allowance gets the difference as grace. All others keep their library's timeouts.
func (t *beatTrial) compareWith(plain *beatTrial) {
	t.plain = plain
	for i, c := range t.conns {
		for r, h := range c.hosts {
			if plain.conns[i].firstFailure() == nil {
				h.grace = max(0, t.allowance()-plain.conns[i].hosts[r].margin)
			}
			if plain.conns[i].hosts[r].margin == never { // Only a restart's pause makes a busy host ping.
				h.grace = t.restartPause()
			}
		}
	}
}

// firstFailure returns the host that has failed first, or nil. A failure after a planned freeze does not count.
func (c *beatConn) firstFailure() (first *beatHost) {
	for _, h := range c.hosts {
		isUnplanned := h.failure != nil && !(c.Freezes && h.endedAt >= c.End)
		if isUnplanned && (first == nil || h.endedAt < first.endedAt) {
			first = h
		}
	}
	return first
}

// checkSafety judges a run that has ended. The hosts have already checked each pong.
func (t *beatTrial) checkSafety() {
	t.checkBytes()
	for i, c := range t.conns {
		failed := c.firstFailure()
		if failed != nil && (t.plain == nil || t.plain.conns[i].firstFailure() == nil) {
			t.w.find(disconnected, "%v, at the %v at %v: %v", c, failed.role, failed.endedAt, failed.failure)
		}
	}
}

// checkBytes checks that no host has read wrong bytes, and that a session which has ended as planned has delivered all.
func (t *beatTrial) checkBytes() {
	for _, c := range t.conns {
		isComplete := c.firstFailure() == nil && !c.Freezes
		for _, h := range c.hosts {
			if errors.Is(h.failure, errCorrupted) {
				t.w.find(wrongMessage, "%v, at the %v at %v: %v", c, h.role, h.endedAt, h.failure)
			}
			if isComplete && (h.loginAt == 0 || len(h.unread) > 0) {
				t.w.find(lost, "%v: the %v has logged in at %v, and %d of its units have not arrived", c, h.role, h.loginAt, len(h.unread))
			}
		}
	}
}

// checkRecovery has nothing to add, because the run itself waits for the hosts to notice each end.
func (t *beatTrial) checkRecovery() {}

// checkBeats runs a case without gateways and with them, and judges the second run.
func (s *simulator) checkBeats(t *testing.T, c *beatCase, replay string) *beatTrial {
	t.Helper()
	plain := newBeatTrial(t, c)
	findings := s.run(t, plain.plainPlan()).findings
	plain.checkBytes()
	delete(findings, disorder) // A plain link passes on the packets as the faults have ordered them.
	if len(findings) > 0 {
		t.Errorf("%v\nthe hosts fail without gateways: %q\nrepeat with: %s", c, findings, replay)
	}

	run := newBeatTrial(t, c)
	run.compareWith(plain)
	s.judge(t, run, run.splitPlan(), replay)
	return run
}
