package doctor

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/health"
	"sheaf/engine/host/hostnet"
	"sheaf/engine/lane"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/view"
	"sheaf/tunnel"
)

// DefaultTimeout leaves room for DNS and retransmissions on the slowest supported link. At
// 4.8 kbit/s and a 10 s round trip, connecting takes up to 77 s without loss.
const DefaultTimeout = 3 * time.Minute

// pollInterval is how often a test connection is checked for a failed attempt.
const pollInterval = 30 * time.Millisecond

// checkPeers gets the state of the peers from the running gateway, or else dials them.
func (d *doctor) checkPeers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(d.timeout, DefaultTimeout))
	defer cancel()
	defer d.hubs.reportFailures()
	lookups := d.lookUp(ctx)
	if d.isRunning() {
		d.checkRunningPeers(ctx, lookups)
		return
	}
	var wanted []tunnel.PeerConfig
	for i := range d.cfg.Peers {
		p := &d.cfg.Peers[i]
		if lookups[i] == nil {
			d.skip(subjectPeer, "%s initiates the connection, so it cannot be tested from this end", p.Name)
			continue
		}
		if d.resolve(p, lookups[i]) {
			wanted = append(wanted, config.TunnelPeer(p))
		}
	}
	switch {
	case len(wanted) == 0:
	case d.key == nil:
		d.caution(subjectPeer, plain("fix the key first"), "not tested: there is no usable key")
	case d.contact != contactStopped:
		d.caution(subjectPeer, plain("stop the gateway, or give doctor access to its control socket"),
			"not tested: a gateway may be running, and a test connection would disconnect it")
	default:
		d.dialPeers(ctx, wanted)
	}
}

// checkRunningPeers reports the state of the running gateway's peers.
func (d *doctor) checkRunningPeers(ctx context.Context, lookups []lookup) {
	d.checkMemory()
	if d.running.Draining {
		d.warn(subjectPeer, fixf("to accept them again, run: %s", command("drain --undo")),
			"this hub is drained and refuses its sites")
	}
	if why := d.running.Unhealthy; why != "" {
		d.fail(subjectPeer, plain("check the servers in [health] and the routes to them"),
			"this hub refuses its sites: %s", why)
	}
	running := make(map[string]*status.Peer, len(d.running.Peers))
	for i := range d.running.Peers {
		running[d.running.Peers[i].Name] = &d.running.Peers[i]
	}
	verified := d.verifyStandbys(ctx, running)
	fixes := make([]chan remedy, len(d.cfg.Peers)) // The paths to peers that are down are tested concurrently.
	for i := range d.cfg.Peers {
		if p, s := &d.cfg.Peers[i], running[d.cfg.Peers[i].Name]; s != nil &&
			!s.Connected && !s.Up && !s.Standby() && !view.MayBeElsewhere(d.running, s) {
			fixes[i] = make(chan remedy, 1)
			go func() { fixes[i] <- d.fixForOutage(ctx, p.Endpoint, s.Cause) }()
		}
	}
	for i := range d.cfg.Peers {
		p := &d.cfg.Peers[i]
		if running[p.Name] == nil {
			d.warn(subjectPeer, fixf("reload the configuration: %s", command("reload")),
				"%s is not among the peers of the running gateway", p.Name)
			continue
		}
		switch s := running[p.Name]; {
		case len(s.Symptoms.Clones) > 0:
			d.fail(subjectPeer, plain(fixClonedKey+"; this finding ends some minutes later"),
				"%s has a cloned key: the gateways at %s keep disconnecting each other",
				p.Name, strings.Join(s.Symptoms.Clones, " and "))
		case s.Standby():
			d.reportStandby(p, verified[i])
			d.checkEndpointName(p, s, lookups[i])
		case s.Up:
			d.hubs.noteWorking(p)
			d.ok(subjectPeer, "%s is up over %s with %s, %s",
				p.Name, s.Carrier, s.Remote, view.LinkQuality(s.RTT, s.Loss))
			d.checkEndpointName(p, s, lookups[i])
		case lookups[i] != nil && !d.resolve(p, lookups[i]): // resolve has reported the problem.
		case s.Connected:
			d.failPeer(p, s.Cause, d.fixForCause(p.Endpoint, cmp.Or(s.Cause, causeLane)),
				"%s is connected, but: %s", p.Name, view.Outage(d.running, s))
		case p.Endpoint == "" && (d.running.Draining || d.running.Unhealthy != ""): // That has a finding of its own.
			d.skip(subjectPeer, "%s cannot connect while this hub refuses its sites", p.Name)
		case view.MayBeElsewhere(d.running, s):
			d.skip(subjectPeer, "%s is not connected to this replica, but may be connected to another", p.Name)
		case p.Endpoint == "" && (s.Cause == "" || isDeferral(s.Cause)):
			fix := fixf("start the peer's gateway and check that it can reach this one on %s", d.cfg.Listen)
			if !s.Heard.IsZero() {
				fix = fixf("it has been connected before, so check its power and its link, such as its SIM's credit; otherwise %s", fix)
			}
			if n := d.running.Strangers; n > 0 {
				fix = fixf("%s; this gateway has refused %s (see its log)", fix, display.Count(n, "connection attempt"))
			}
			d.warn(subjectPeer, fix, "%s has not connected", p.Name)
		default:
			d.failPeer(p, s.Cause, <-fixes[i], "%s is down: %s", p.Name, view.Outage(d.running, s))
		}
	}
}

// A lookup waits for the addresses of an endpoint.
type lookup func() ([]netip.Addr, error)

// lookUp starts resolving all endpoints concurrently. The result has one entry per peer, which is
// nil if the peer has no endpoint.
func (d *doctor) lookUp(ctx context.Context) []lookup {
	all := make([]lookup, len(d.cfg.Peers))
	for i := range all {
		if host, _, err := net.SplitHostPort(d.cfg.Peers[i].Endpoint); err == nil {
			all[i] = sync.OnceValues(func() ([]netip.Addr, error) {
				return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
			})
			go all[i]()
		}
	}
	return all
}

// resolve reports whether a peer's endpoint resolves to addresses that can be dialed.
func (d *doctor) resolve(p *engine.Peer, found lookup) bool {
	addresses, err := found()
	if err != nil {
		d.failPeer(p, status.CauseName,
			d.fixForLookup(err, "correct the endpoint, which the DNS servers in "+machine.ResolverList()+" do not know"),
			"%s: %v", p.Name, err)
		return false
	}
	if !d.checkOutsideTunnel(p, addresses) {
		return false
	}
	fault := d.uplinkFault(addresses...)
	if fault != "" {
		d.failPeer(p, status.CauseRoute, plain(fixUplink+`, and the route with "`+machine.RouteCommand()+`"`),
			"%s is down: %s", p.Name, fault)
	}
	return fault == ""
}

// checkOutsideTunnel warns of an endpoint inside a peer's subnet. It reports false if
// that keeps doctor from dialing it.
func (d *doctor) checkOutsideTunnel(p *engine.Peer, addresses []netip.Addr) bool {
	if d.net == nil {
		return true
	}
	for _, a := range addresses {
		for i := range d.cfg.Peers {
			for _, allowed := range d.cfg.Peers[i].Allowed {
				if !allowed.Contains(a.Unmap()) {
					continue
				}
				if !d.isSupernet(allowed.Prefix) {
					d.caution(subjectPeer, plain("use the peer's outer address as the endpoint, "+
						"or a name that resolves to it on this host, or exclude that address from allowed"),
						"%s: endpoint %s is inside allowed %v, but is dialed outside the tunnel",
						p.Name, a.Unmap(), allowed.Prefix)
				}
				if !d.isRunning() &&
					d.net.HasRoute(allowed.Prefix, func(r hostnet.Entry) bool { return r.IsFallback }) {
					d.caution(subjectPeer, fixf("start the gateway, or run: %s", command("down")),
						"%s was not tested: only the gateway can pass the unreachable route for %v",
						p.Name, allowed.Prefix)
					return false
				}
			}
		}
	}
	return true
}

// dialPeers connects to the peers as the gateway would.
func (d *doctor) dialPeers(ctx context.Context, peers []tunnel.PeerConfig) {
	t, err := tunnel.New(tunnel.Config{
		Key: *d.key, Carriers: d.transports(), Peers: peers, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		d.fail(subjectPeer, plain("correct the [[peer]] tables"), "%v", err)
		return
	}
	defer t.Close()
	defer context.AfterFunc(ctx, func() { t.Close() })() // This also interrupts the lane handshakes.
	answers := make([]func(), len(peers))
	var all sync.WaitGroup
	for i := range peers {
		k := slices.IndexFunc(d.cfg.Peers, func(p engine.Peer) bool { return p.Name == peers[i].Name })
		all.Go(func() { answers[i] = d.dial(ctx, t.Peer(peers[i].Name), &d.cfg.Peers[k]) })
	}
	all.Wait()
	for _, report := range answers {
		report()
	}
}

// dial connects to one peer and returns a function that reports the result.
func (d *doctor) dial(ctx context.Context, p *tunnel.Peer, table *engine.Peer) func() {
	attempt, cancel := context.WithCancel(ctx)
	defer cancel()
	mayDial := func() bool {
		failed := p.Status().Attempts // One attempt tries every transport.
		return failed == 0 || (failed <= d.redials && !d.hubs.isServed(table))
	}
	go func() {
		for mayDial() && attempt.Err() == nil {
			time.Sleep(pollInterval)
		}
		cancel()
	}()
	l, err := p.Lane(attempt, tunnel.ClassMessages)
	s := p.Status()
	if err != nil {
		if s.LastError != nil {
			err = s.LastError
		} else if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			err = errors.New("no answer before --timeout expired")
		}
		cause := lane.CauseOf(err)
		fix := d.fixForOutage(ctx, table.Endpoint, cause)
		return func() {
			d.failPeer(table, cause, fix, "%s cannot be reached: %s", p.Name(), describePeerError(err))
		}
	}
	remote := l.RemoteAddr()
	carrier := l.Carrier()
	err = lane.Handshake(l)
	path := l.Path()
	l.Close()
	if err != nil {
		cause := cmp.Or(lane.CauseOf(err), causeLane)
		return func() {
			d.failPeer(table, cause, d.fixForCause(table.Endpoint, cause),
				"%s answers over %v from %v, but: %s", p.Name(), carrier, remote, describePeerError(err))
		}
	}
	d.hubs.noteWorking(table)
	return func() {
		d.ok(subjectPeer, "%s answers over %v from %v, %s",
			p.Name(), carrier, remote, view.LinkQuality(path.RTT, path.Loss))
	}
}

// fixClonedKey is for gateways that share a key. A restart ends a gateway's wait, and makes the hub keep that gateway.
const fixClonedKey = `if one gateway replaces the other, stop the old one, keep the new one's files, and restart the new one if it is down; ` +
	`otherwise leave the original gateway and its peer as they are, and restart that gateway if it is down; ` +
	`on the copy only, stop sheaf, delete its key and configuration, ` +
	`and run "sheaf join" with the token of "sheaf invite NEW_NAME" (without enrolment, give it a new key and its own [[peer]] table)`

// causeLane applies to a connected peer whose lanes are down for an unknown reason.
const causeLane status.Cause = "lane"

// isDeferral reports whether a hub has asked its site to come back later.
func isDeferral(why status.Cause) bool {
	return why == status.CauseDrained || why == status.CauseDeferred
}

// fixForInvitedSite returns the fix if a site that has joined with a token and its hub do not know each other's key.
func (d *doctor) fixForInvitedSite(why status.Cause) remedy {
	facts, _ := configedit.ReadJoinFacts(d.path) // The check of the configuration reports an error.
	if facts.Name == "" {
		return remedy{}
	}
	invite := "invite " + display.ShellQuote(facts.Name)
	for _, lan := range facts.Invited().LANs {
		invite += " --subnet " + lan.String()
	}
	steps := fixf("it needs a new invitation: run on the hub, with any --map that it had: %s", onHub(invite)).
		then("join")
	switch why {
	case status.CauseRefused:
		return fixf("if the hub has removed or replaced this site, %s", steps)
	case status.CauseKey:
		return fixf("if the hub has changed its key, set the fingerprint of this [[peer]] to the new one; "+
			"if the hub was set up again and has lost this site, %s",
			steps)
	}
	return remedy{}
}

// fixForCause says what to do about a peer that is not up.
func (d *doctor) fixForCause(endpoint string, why status.Cause) remedy {
	port := cli.PortOf(endpoint)
	fingerprint := "the output of \"sheaf keygen KEY_FILE\" on this host"
	if d.key != nil {
		fingerprint = d.key.Fingerprint().String()
	}
	var kinds []string
	for _, c := range d.transports() {
		kind := "TCP"
		if c == tunnel.QUIC {
			kind = "UDP"
		}
		if !slices.Contains(kinds, kind) {
			kinds = append(kinds, kind)
		}
	}
	if fix := d.fixForInvitedSite(why); !fix.IsEmpty() {
		return fix
	}
	switch why {
	case status.CauseOlder:
		return plain("upgrade sheaf on this host; it is too old for the peer")
	case status.CauseNewer:
		return plain("upgrade sheaf on the peer; it is too old for this gateway")
	case status.CauseVersion, status.CauseLimit:
		return plain("upgrade the older gateway, or both")
	case status.CauseKey:
		return plain("set the fingerprint of this [[peer]] to what \"sheaf keygen KEY_FILE\" prints on the peer; " +
			"if it already matches, the endpoint points to another gateway")
	case status.CauseRefused:
		return fixf("in the peer's configuration, set this gateway's fingerprint to %s", fingerprint)
	case status.CauseProtocol:
		return plain("check that the endpoint is a sheaf gateway of a compatible version")
	case status.CauseClosed:
		return fixf("start the peer's gateway with listen = \":%s\"", port)
	case status.CauseRoute:
		return plain(`check the route to the endpoint with "` + machine.RouteCommand() + `"`)
	case status.CauseName:
		return plain(fixUnansweredLookup)
	case status.CauseReplaced:
		return plain("if this repeats, another gateway is using this gateway's key: " + fixClonedKey)
	case status.CauseDrained:
		return fixf("the hub is drained, so wait until its maintenance ends, or run on the hub: %s",
			onHub("drain --undo"))
	case status.CauseDeferred:
		return fixf("the hub answers, but takes no sites at present; to see why, run on the hub: %s", onHub("doctor"))
	case causeLane:
		return plain(
			"check the logs of both gateways, and test for an MTU black hole with: ping -M do -s 1400 PEER_ADDRESS")
	}

	fix := fixf("start the peer's gateway, and allow %s port %s through all firewalls on the path; "+
		"if the peer runs, %s", strings.Join(kinds, " and "), port, fixUplink)
	if !slices.Contains(kinds, "TCP") { // TCP would have connected in spite of an asymmetric route.
		return fixf("%s; %s", fix, fixAsymmetricRoute)
	}
	return fix
}

// describePeerError formats an error for a finding that already names the peer.
func describePeerError(err error) string { return display.OneLine(health.PeerErrorText(err)) }
