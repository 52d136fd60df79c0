package doctor

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/display"
	"sheaf/tools/sheaf/internal/view"
	"sheaf/tunnel"
)

// queryTimeout is how long a peer has to answer.
const queryTimeout = 6 * time.Second

// checkPeers looks how the peers are, or calls them.
func (d *doctor) checkPeers(ctx context.Context) {
	looking, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	lookups := d.lookUp(looking)
	if d.isRunning() {
		d.checkRunningPeers(lookups)
		return
	}
	var wanted []tunnel.PeerConfig
	for i := range d.cfg.Peers {
		p := &d.cfg.Peers[i]
		if lookups[i] == nil {
			d.ok("peer", "%s calls this gateway, which cannot be tried from here", p.Name)
			continue
		}
		prints, err := p.Fingerprint.Parse()
		if d.resolve(p, lookups[i]) && err == nil {
			wanted = append(wanted, tunnel.PeerConfig{Name: p.Name, Fingerprints: prints, Endpoint: p.Endpoint})
		}
	}
	switch {
	case len(wanted) == 0:
	case d.key == nil:
		d.warn("peer", "mend the key first", "not called: there is no key to call with")
	case d.mayBeRunning:
		d.warn("peer", "stop the gateway, or let this check ask it", "not called: a gateway may be running, whose place this call would take")
	default:
		d.dialPeers(ctx, wanted)
	}
}

// checkRunningPeers tells what the running gateway says of its peers.
func (d *doctor) checkRunningPeers(lookups []lookup) {
	for i := range d.cfg.Peers {
		p := &d.cfg.Peers[i]
		at := slices.IndexFunc(d.running.Peers, func(s engine.PeerStatus) bool { return s.Name == p.Name })
		if at < 0 {
			d.warn("peer", "have the gateway read the configuration: systemctl reload sheaf, or SIGHUP", "%s is not among the peers of the gateway that is running", p.Name)
			continue
		}
		switch s := &d.running.Peers[at]; {
		case len(s.Symptoms.Clones) > 0:
			d.fail("peer", fixClonedKey, "%s has a cloned key: gateways at %s take each other's place", p.Name, strings.Join(s.Symptoms.Clones, " and "))
		case s.Up:
			d.ok("peer", "%s is up over %s with %s, round trip %s", p.Name, s.Carrier, s.Remote, display.Milliseconds(s.RTT))
		case lookups[i] != nil && !d.resolve(p, lookups[i]): // which has said why
		case s.Connected:
			d.fail("peer", d.fixForCause(p.Endpoint, cmp.Or(s.Cause, causeLane)), "%s is connected, but: %s", p.Name, display.OneLine(view.PeerError(p.Name, s.Error)))
		case p.Endpoint == "" && s.Cause == "":
			mend := fmt.Sprintf("start the gateway there, and see that it reaches this one on %s", d.cfg.Listen)
			if n := d.running.Strangers; n > 0 {
				mend += fmt.Sprintf("; the log tells of %s that this one refused", display.Count(n, "call"))
			}
			d.warn("peer", mend, "%s has not called", p.Name)
		default:
			d.fail("peer", d.fixForCause(p.Endpoint, s.Cause), "%s is down: %s", p.Name, cmp.Or(display.OneLine(view.PeerError(p.Name, s.Error)), "no answer yet"))
		}
	}
}

// A lookup waits for the addresses of an endpoint.
type lookup func() ([]netip.Addr, error)

// lookUp begins to look up the endpoints of all peers at once, and returns the lookups
// in their order; nil for a peer without.
func (d *doctor) lookUp(ctx context.Context) []lookup {
	all := make([]lookup, len(d.cfg.Peers))
	for i := range all {
		if host, _, err := net.SplitHostPort(d.cfg.Peers[i].Endpoint); err == nil {
			all[i] = sync.OnceValues(func() ([]netip.Addr, error) { return net.DefaultResolver.LookupNetIP(ctx, "ip", host) })
			go all[i]()
		}
	}
	return all
}

// resolve tells whether a peer's endpoint has addresses, and the way to them does not lead
// through the tunnel itself.
func (d *doctor) resolve(p *engine.Peer, found lookup) bool {
	addresses, err := found()
	if err != nil {
		d.fail("peer", d.fixForCause(p.Endpoint, engine.CauseName), "%s: %v", p.Name, err)
		return false
	}
	if d.cfg.TUN == nil {
		return true
	}
	for _, a := range addresses {
		for i := range d.cfg.Peers {
			for _, allowed := range d.cfg.Peers[i].Allowed {
				if allowed.Contains(a.Unmap()) {
					d.fail("peer", "leave that address out of allowed", "%s: its endpoint %s is inside allowed %v: the tunnel would lead into itself", p.Name, a.Unmap(), allowed.Prefix)
					return false
				}
			}
		}
	}
	return true
}

// dialPeers connects with peers as the gateway would.
func (d *doctor) dialPeers(ctx context.Context, peers []tunnel.PeerConfig) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	t, err := tunnel.New(tunnel.Config{
		Key: *d.key, Carriers: d.transports(), Peers: peers, Logger: slog.New(slog.DiscardHandler),
		DialTimeout: queryTimeout - time.Second, FallbackDelay: time.Second,
	})
	if err != nil {
		d.fail("peer", "correct the [[peer]] tables", "%v", err)
		return
	}
	defer t.Close()
	answers := make([]func(), len(peers))
	var all sync.WaitGroup
	for i := range peers {
		all.Go(func() { answers[i] = d.dial(ctx, t.Peer(peers[i].Name), peers[i].Endpoint) })
	}
	all.Wait()
	for _, tell := range answers {
		tell()
	}
}

// dial connects with one peer, and returns what tells how it went.
func (d *doctor) dial(ctx context.Context, p *tunnel.Peer, endpoint string) func() {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // one attempt tries every carrier: a second one has no more to tell
		for p.Status().Attempts == 0 && ctx.Err() == nil {
			time.Sleep(queryTimeout / 200)
		}
		cancel()
	}()
	lane, err := p.Lane(ctx, tunnel.ClassMessages)
	s := p.Status()
	if err != nil {
		if s.LastError != nil {
			err = s.LastError
		}
		return func() {
			d.fail("peer", d.fixForCause(endpoint, engine.CauseOf(err)), "%s cannot be reached: %s", p.Name(), view.PeerError(p.Name(), err.Error()))
		}
	}
	remote, carrier := lane.RemoteAddr(), lane.Carrier()
	err = engine.Handshake(lane)
	lane.Close()
	if err != nil {
		return func() {
			d.fail("peer", d.fixForCause(endpoint, cmp.Or(engine.CauseOf(err), causeLane)), "%s answers over %v from %v, but: %s", p.Name(), carrier, remote, display.OneLine(view.PeerError(p.Name(), err.Error())))
		}
	}
	return func() {
		d.ok("peer", "%s answers over %v from %v, round trip %s", p.Name(), carrier, remote, display.Milliseconds(s.RTT))
	}
}

// fixClonedKey is for gateways that share a key.
const fixClonedKey = `give each a key of its own with "sheaf keygen", and a [[peer]] of its own; if one is not yours, unlist the fingerprint`

// causeLane is for a peer that answers and has no known cause to be not up.
const causeLane engine.Cause = "lane"

// fixForCause says what to do about a peer that is not up.
func (d *doctor) fixForCause(endpoint string, why engine.Cause) string {
	port := cli.PortOf(endpoint)
	fingerprint := "what \"sheaf keygen\" prints here"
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
	switch why {
	case engine.CauseOlder:
		return "upgrade sheaf here, which is the older of the two"
	case engine.CauseNewer:
		return "upgrade sheaf there, which is the older of the two"
	case engine.CauseVersion, engine.CauseLimit:
		return "upgrade the older of the two, or both"
	case engine.CauseKey:
		return "write as fingerprint of this [[peer]] what \"sheaf keygen\" prints there; if it is the same, the endpoint is that of somebody else"
	case engine.CauseRefused:
		return "write in the configuration there, as fingerprint of its [[peer]]: " + fingerprint
	case engine.CauseProtocol:
		return "see that the endpoint is that of a gateway, and both are of the same version"
	case engine.CauseClosed:
		return fmt.Sprintf("start the gateway there, with listen = \":%s\"", port)
	case engine.CauseRoute:
		return "see with \"ip route get\" how this host reaches that address"
	case engine.CauseName:
		return "correct endpoint, or see that /etc/resolv.conf names a server that answers"
	case engine.CauseReplaced:
		return "if that goes on, another gateway has a clone of this one's key: " + fixClonedKey
	case causeLane:
		return "see the logs of both gateways; a path that loses all large packets is seen with ping -M do -s 1400"
	}
	return fmt.Sprintf("start the gateway there, and let %s port %s through the firewalls between", strings.Join(kinds, " and "), port)
}
