package observe

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/engine/status"
	"sheaf/tunnel"
)

const (
	// maxAttempts limits the pairs of a client and a server that are tracked. The pair with the fewest
	// failed tries is evicted first, and a broker's failure last, so that a network scan cannot hide a broker.
	maxAttempts = 32
	// maxBrokers limits the brokers that are remembered. The least recently used one is evicted.
	maxBrokers = 8
	// silentAfter covers a SYN, its first retransmission (RFC 6298 section 2.1), and a reply to that.
	silentAfter = 2 * time.Second
	// silentPings is how many pings must be unanswered, because a lost one is not retransmitted.
	silentPings = 2
)

// A Result says what has become of a client's attempt to reach a server.
type Result uint8

// These are the results. Those from Silent on are failures.
const (
	Unknown      Result = iota // No answer is due, or the client has left before it was.
	Pending                    // An answer is due.
	Connected                  // The server has accepted.
	Inconclusive               // A probe got no answer from a broker that seems to answer only the clients.
	Silent                     // The answer is overdue.
	Refused                    // The answer was a reset.
	HungUp                     // The server has accepted, and then closed without a reply.
	Unreachable                // A router has reported an error.
	NoRoute                    // The server is no longer in the peer's subnets.
	NotAllowed                 // The client is outside the peer's subnets.
	OutOfReach                 // The reach setting at the server's end excludes it.
	RateLimited                // The peer has exceeded its rate limit.
)

// Failed reports whether the client has not reached the server.
func (r Result) Failed() bool { return r >= Silent }

// A Path leads from a client to a server. Its addresses are those that the hosts at this end use.
type Path struct {
	// Direction is that of the client's packets.
	Direction tunnel.Direction
	// Client is zero for a gateway's probe.
	Client netip.Addr
	// Server has the port zero if the protocol has no ports.
	Server netip.AddrPort
}

// A ForeignDatagram is a datagram that belongs to no broker, even if a broker uses its port for TCP.
type ForeignDatagram uint8

// These are the kinds of such datagrams.
const (
	NoForeignDatagram ForeignDatagram = iota
	UnknownDatagram
	RTPS
)

// An Attempt is the latest result on a path.
type Attempt struct {
	Path
	Result Result
	At     time.Duration // At is the time of the last try or answer.
	// Datagram describes the last packet if a gateway has refused it.
	Datagram ForeignDatagram
	// IsProbe is set if only the peer's probes have been refused. Client is then the peer's address.
	IsProbe bool

	tries uint64        // tries counts the requests since the last success.
	since time.Duration // since is when Result became Pending.
	port  uint16        // port is the source of the SYN that awaits its answer, or zero.
}

// A knownBroker is the last success with a broker.
type knownBroker struct {
	Path
	at time.Duration
	// ignoresProbes is set from a client's success after an unanswered probe, until a probe succeeds.
	// The broker may have a route or a firewall rule for the clients, but none for the gateway.
	ignoresProbes bool
}

// Attempts records whether clients reach their servers through one peer, in either mode. A failure
// is kept until a success disproves it, or for [status.Recent] after the last try.
type Attempts struct {
	// IsBroker reports whether a port is that of a pub-sub protocol. It may be nil, and must not change.
	IsBroker func(port uint16) bool

	mu        sync.Mutex
	attempts  []Attempt
	brokers   []knownBroker // brokers has the most recently used one first.
	roundTrip time.Duration
	answered  uint64
	udpPorts  []uint16
}

// SetUDPPorts sets the ports of the pub-sub protocols that use UDP. It owns the slice.
func (t *Attempts) SetUDPPorts(ports []uint16) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.udpPorts = ports
}

// SetRoundTrip sets how long the tunnel may delay a request and its answer.
func (t *Attempts) SetRoundTrip(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.roundTrip = d
}

// Record notes a try or its result.
func (t *Attempts) Record(now time.Duration, path Path, r Result) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.record(now, path, r)
}

// record returns the updated entry, which is borrowed while the caller holds mu.
func (t *Attempts) record(now time.Duration, path Path, r Result) *Attempt {
	a := t.find(now, path)
	if a == nil {
		a = t.add(now, path)
	}
	was := t.resultOf(now, a)
	switch {
	case r == Silent && was == Connected && path.Client.IsValid(): // A try from before the success has timed out.
		return a
	case r == Connected:
		t.answered++
		t.rememberBroker(now, path)
		t.disprove(path, was.Failed())
		a.Result = Connected
		a.tries = 0
	case r == Silent && !path.Client.IsValid() && t.ignoresProbes(path.Server):
		a.Result = Inconclusive
	case r == Refused && was == OutOfReach && now-a.since < silentAfter+t.roundTrip:
		// A reset accompanies each rejection.
	case r.Failed():
		a.Result = r
		a.since = now
		a.tries = max(a.tries, 1)
	case was.Failed(): // A new try does not make up for the last one.
		a.Result = was
	case r != was:
		a.Result = r
		a.since = now
	}
	if r == Pending {
		a.tries++
	}
	a.At = now
	a.port = 0
	a.Datagram = NoForeignDatagram
	a.IsProbe = false
	return a
}

func (t *Attempts) find(now time.Duration, path Path) *Attempt {
	for i := range t.attempts {
		if a := &t.attempts[i]; a.Path == path && now-a.At < status.Recent {
			return a
		}
	}
	return nil
}

func (t *Attempts) add(now time.Duration, path Path) *Attempt {
	t.attempts = slices.DeleteFunc(t.attempts, func(a Attempt) bool { return now-a.At >= status.Recent })
	if len(t.attempts) == maxAttempts {
		weight := func(a Attempt) int {
			if t.isBroker(a.Server) && a.Datagram == NoForeignDatagram && a.tries > 0 {
				return 1
			}
			return 0
		}
		least := slices.MinFunc(t.attempts, func(a, b Attempt) int {
			return cmp.Or(weight(a)-weight(b), cmp.Compare(a.tries, b.tries), cmp.Compare(a.At, b.At))
		})
		t.attempts = slices.DeleteFunc(t.attempts, func(a Attempt) bool { return a.Path == least.Path })
	}
	t.attempts = append(t.attempts, Attempt{Path: path})
	return &t.attempts[len(t.attempts)-1]
}

// resultOf returns an attempt's result, which is Silent once its answer is overdue.
func (t *Attempts) resultOf(now time.Duration, a *Attempt) Result {
	timeout := silentAfter
	if a.Direction == tunnel.Sent {
		timeout += t.roundTrip
	}
	if a.Result == Pending && now-a.since >= timeout && (a.Server.Port() != 0 || a.tries >= silentPings) {
		return Silent
	}
	return a.Result
}

// disprove clears the failures that a success has made obsolete. One client's success says little about
// another client, unless it has failed too and has now recovered.
func (t *Attempts) disprove(success Path, recovered bool) {
	for i := range t.attempts {
		a := &t.attempts[i]
		var obsolete bool
		switch {
		case a.Result == Connected, a.Result == RateLimited:
		case a.Result == NotAllowed:
			obsolete = a.Client == success.Client
		case a.Server.Port() == 0:
			obsolete = a.Client == success.Client && a.Server.Addr() == success.Server.Addr()
		case a.Server == success.Server:
			obsolete = recovered || !a.Client.IsValid() || a.Result == OutOfReach
		}
		if obsolete {
			a.Result = Unknown
			a.tries = 0
		}
	}
}

func (t *Attempts) isBroker(server netip.AddrPort) bool {
	return t.IsBroker != nil && t.IsBroker(server.Port())
}

// rememberBroker notes a success. A probe is no use of a broker, so it counts only until a client connects.
func (t *Attempts) rememberBroker(now time.Duration, path Path) {
	if !t.isBroker(path.Server) {
		return
	}
	b := knownBroker{Path: path, at: now}
	same := func(o knownBroker) bool { return o.Server == path.Server }
	switch {
	case path.Client.IsValid():
		probe := t.find(now, Path{Direction: path.Direction, Server: path.Server})
		b.ignoresProbes = t.ignoresProbes(path.Server) || (probe != nil && probe.Result == Silent)
	case len(t.brokers) > 0 && t.brokers[0].Client.IsValid():
		if i := slices.IndexFunc(t.brokers, same); i >= 0 {
			t.brokers[i].ignoresProbes = false
		}
		return
	}
	t.brokers = slices.DeleteFunc(t.brokers, same)
	t.brokers = slices.Insert(t.brokers[:min(len(t.brokers), maxBrokers-1)], 0, b)
}

func (t *Attempts) ignoresProbes(server netip.AddrPort) bool {
	return slices.ContainsFunc(t.brokers, func(b knownBroker) bool { return b.Server == server && b.ignoresProbes })
}

// Forget removes the attempts with the given results, because their cause may be gone.
func (t *Attempts) Forget(results ...Result) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.attempts = slices.DeleteFunc(t.attempts, func(a Attempt) bool { return slices.Contains(results, a.Result) })
}

// ForgetServer removes the attempts to reach a server through the peer, and stops probing it.
func (t *Attempts) ForgetServer(server netip.AddrPort) {
	t.mu.Lock()
	defer t.mu.Unlock()
	matches := func(p Path) bool { return p.Direction == tunnel.Sent && p.Server == server }
	t.attempts = slices.DeleteFunc(t.attempts, func(a Attempt) bool { return matches(a.Path) })
	t.brokers = slices.DeleteFunc(t.brokers, func(b knownBroker) bool { return matches(b.Path) })
}

// Recent returns the attempts of the last [status.Recent], in the order of their first tries.
func (t *Attempts) Recent(now time.Duration) (recent []Attempt) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.attempts {
		if now-a.At < status.Recent {
			a.Result = t.resultOf(now, &a)
			recent = append(recent, a)
		}
	}
	return recent
}

// Probes returns the paths that are worth a probe, possibly with duplicates. They lead to the broker
// that was used last, and to the brokers and failing TCP servers that clients have tried recently.
func (t *Attempts) Probes(now time.Duration) (paths []Path) {
	for _, a := range t.Recent(now) {
		failing := a.Server.Port() != 0 && (a.Result == Silent || a.Result == Refused || a.Result == Unreachable)
		// A peer must not be able to aim a probe at a server that it may not reach itself.
		permitted := a.Direction == tunnel.Sent || !a.Result.Failed()
		if a.Client.IsValid() && a.Datagram == NoForeignDatagram && (failing || (permitted && t.isBroker(a.Server))) {
			paths = append(paths, Path{Direction: a.Direction, Server: a.Server})
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, b := range t.brokers {
		if i == 0 || now-b.at < status.Recent {
			paths = append(paths, Path{Direction: b.Direction, Server: b.Server})
		}
	}
	return paths
}

// Report adds the count of answers and the silent hosts to s.
func (t *Attempts) Report(now time.Duration, s *status.Symptoms) {
	for _, a := range t.Recent(now) {
		hosts := &s.SilentThere
		if a.Direction == tunnel.Received {
			hosts = &s.SilentHere
		}
		listed := slices.ContainsFunc(*hosts, func(h status.SilentHost) bool { return h.Host == a.Server.Addr() })
		if a.Result == Silent && a.Client.IsValid() && !listed {
			*hosts = append(*hosts, status.SilentHost{Host: a.Server.Addr(), From: a.Client, Tries: a.tries})
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	s.Answered = t.answered
}
