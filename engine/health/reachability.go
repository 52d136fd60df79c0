package health

import (
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/observe"
	"sheaf/engine/observe/logins"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/tunnel"
)

// maxNamed limits the failures that are described, and the clients that each of them names.
const maxNamed = 4

// OnlyTCP is the clause for an adopted server that may use UDP.
const OnlyTCP = "only TCP can be adopted, and a UDP server needs a route (docs/getting-started.md)"

// Reachability is the evidence on whether clients reach their servers.
type Reachability struct {
	Now      time.Duration
	Attempts []observe.Attempt // Attempts has the TCP handshakes, and Logins what has followed them.
	Logins   logins.Report
	// Dropped counts the packets that an overloaded link has lost. DroppedFrom sent the last of them.
	Dropped     uint64
	DroppedFrom netip.Addr
	// Bypass may be nil. If clients pass beside the tunnel, a probe says nothing about them.
	Bypass *Bypass
	// Lockouts has the devices for which no way to an adopted server works.
	Lockouts []Lockout
	Access   Access
	// Misleading is a DDS participant behind the peer that announces its address from before the map, or zero.
	Misleading observe.MappedHost
	// OwnBridge and PeerBridge describe the bridges that store and forward at either end.
	OwnBridge, PeerBridge status.Bridge
}

// Judge returns the verdicts.
func (e Reachability) Judge() []status.Verdict {
	a := answers{question: status.QuestionReachability}
	failures := groupFailures(slices.DeleteFunc(slices.Clone(e.Attempts), func(a observe.Attempt) bool {
		return a.Result == observe.HungUp && e.hasFailedLogin(a.Client, a.Server)
	}))
	// A scan of other ports must not push the brokers out of the report.
	isElsewhere := func(f failure) bool { return !e.Access.isAtBroker(f.Attempt) }
	atBrokers := slices.DeleteFunc(slices.Clone(failures), isElsewhere)
	elsewhere := slices.DeleteFunc(slices.Clone(failures), func(f failure) bool { return !isElsewhere(f) })
	named := min(len(atBrokers), maxNamed)
	e.judgeFailures(&a, atBrokers[:named])
	e.judgeLockouts(&a)
	e.judgeLogins(&a)
	e.judgeTurnedAway(&a)
	if len(a.list) > 0 {
		a.list[0].IsFailure = e.isShutOut()
	}
	e.judgeFailures(&a, elsewhere[:min(len(elsewhere), maxNamed-named)])
	if more := len(failures) - maxNamed; more > 0 {
		a.no(remedy{}, "clients have had at least %s", count(more, "more failure"))
	}
	if host := e.Misleading; host.Own.IsValid() {
		a.no(fixf(`make it announce %v as its external address, or give its LAN addresses that need no map; see "DDS and ROS 2" in docs/reference/routing.md`,
			host.Mapped),
			"DDS (RTPS) at %v announces its own address %v, which the map does not translate inside messages, so no replies reach it",
			host.Mapped, host.Own)
	}
	judgeBridge(&a, e.OwnBridge, "")
	judgeBridge(&a, e.PeerBridge, e.Access.Peer)
	if e.Dropped > 0 {
		a.no(fixf(`send less; "%s" lists the busiest devices`, advice.Here("sheaf status --verbose")),
			"the link is overloaded: the send queue has dropped over %s, the last from %v",
			count(e.Dropped, "packet"), e.DroppedFrom)
	}
	isInconclusive := func(a observe.Attempt) bool { return a.Result == observe.Inconclusive }
	if i := slices.IndexFunc(e.Attempts, isInconclusive); i >= 0 {
		return a.otherwise(status.AnswerUnknown,
			"%v did not answer a probe, but it has served clients in spite of that before", e.Attempts[i].Server)
	}
	accepted := e.describeAccepted()
	unseen := e.describeUnseen()
	probed := e.lastSuccess(netip.AddrPort{})
	switch {
	case accepted != "" && unseen != "":
		return a.otherwise(status.AnswerYes, "%s; %s", accepted, unseen)
	case accepted != "":
		return a.otherwise(status.AnswerYes, "%s", accepted)
	case unseen != "":
		return a.otherwise(status.AnswerUnknown, "%s", unseen)
	case probed.Result != observe.Connected:
		return a.otherwise(status.AnswerUnknown, "not enough traffic yet: no client has connected in the last %s",
			duration(status.Recent))
	case e.Bypass.Any():
		return a.otherwise(status.AnswerUnknown,
			"only a probe has reached %v through the tunnel, and clients pass beside it", probed.Server)
	}
	return a.otherwise(status.AnswerUnknown, "only a probe has reached %v: no client has connected in the last %s",
		probed.Server, duration(status.Recent))
}

func (e Reachability) judgeFailures(a *answers, failures []failure) {
	for _, f := range failures {
		why, fix := e.explainFailure(&f)
		v := a.no(fix, "%s could not reach %s %s ago: %s", f.who(), service(f.Server), duration(e.Now-f.At), why)
		v.Server = f.Server
	}
}

// explainFailure returns the cause of a failure and its fix.
func (e Reachability) explainFailure(f *failure) (string, remedy) {
	if why, fix, isAccess := e.Access.explain(f.Attempt); isAccess {
		return why, fix
	}
	othersConnect := e.lastSuccess(f.Server).At > f.At
	why, fix := f.explain(othersConnect)
	isServersDoing := isDown(f.Result) || f.Result == observe.HungUp
	// A broker that limits its connections accepts some devices, and keeps the others on the direct path.
	hasRecovered := othersConnect && !e.hasDirectDevices(f.Server)
	if !isServersDoing || hasRecovered || !e.Access.isBroker(f.Server) {
		return why, plain(fix)
	}
	if clause, fix, ok := e.explainElsewhere(f.Server, f.clients); ok {
		return why + clause, fix
	}
	if len(f.clients) == 0 && slices.Contains(e.Access.Adopted, f.Server) { // No client has shown that it wants TCP.
		fix += "; if it uses UDP, give it back with adopt-=, because " + OnlyTCP
	}
	return why, plain(fix)
}

func isClientSuccess(a observe.Attempt) bool {
	return a.Client.IsValid() && a.Server.Port() != 0 && a.Result == observe.Connected
}

// lastSuccess returns the latest connection to a server, or to any if that is zero. Pings do not count.
func (e Reachability) lastSuccess(server netip.AddrPort) (last observe.Attempt) {
	for _, a := range e.Attempts {
		matches := a.Server.Port() != 0 && (a.Server == server || !server.IsValid())
		if matches && a.Result == observe.Connected && a.At >= last.At {
			last = a
		}
	}
	return last
}

// A failure joins the attempts that have the same server and result.
type failure struct {
	observe.Attempt              // Attempt is the latest one of a client, or else the probe.
	clients         []netip.Addr // clients is empty if only a probe has failed.
}

func groupFailures(attempts []observe.Attempt) (all []failure) {
	for _, a := range attempts {
		if !a.Result.Failed() {
			continue
		}
		i := slices.IndexFunc(all, func(f failure) bool { return f.Server == a.Server && f.Result == a.Result })
		if i < 0 {
			i = len(all)
			all = append(all, failure{Attempt: a})
		}
		f := &all[i]
		if !a.Client.IsValid() {
			continue
		}
		if len(f.clients) == 0 || a.At > f.At {
			f.Attempt = a
		}
		f.clients = append(f.clients, a.Client)
	}
	return all
}

func (f *failure) who() string {
	if len(f.clients) == 0 {
		return "this gateway"
	}
	var names []string
	for _, client := range f.clients {
		names = append(names, client.String())
	}
	return nameSome(names)
}

// explain returns the cause as far as this end knows it, and the fix. othersConnect is true if the
// server has accepted another client or a probe since.
func (f *failure) explain(othersConnect bool) (why, fix string) {
	serverIsHere := f.Direction == tunnel.Received
	switch f.Result {
	case observe.RateLimited:
		return "the peer exceeded its rate limit",
			"send less, or raise the peer's rate (in peers_dir or the configuration file) and reload"
	case observe.HungUp:
		return "the connection was accepted, and then closed without a reply",
			`run "sheaf doctor" on the peer, which tests any upstream, and check the client's ID and certificate at the broker`
	case observe.Refused:
		why = "the connection was refused"
		fix = "start the server, and check that it listens on that address and port"
	case observe.Unreachable:
		why = "the server is unreachable"
		fix = "check that the server's host is up and still has that address, and the routes and firewalls before it"
	default:
		why = "there was no answer"
		fix = "check that the server is up at that address and not firewalled, and that it has a route back to the client"
	}
	if othersConnect {
		why += ", although the server has accepted another connection since"
		fix = "let the client try again; if that fails, check the firewalls before the server, and its route back to the client"
	}
	switch {
	case len(f.clients) == 0 && f.Result == observe.Silent:
		fix = "check that the server is up at that address, and that its firewall and routes admit this gateway; " +
			"if they admit only the clients, let one connect"
	case len(f.clients) > 0 && !serverIsHere:
		fix += `; "sheaf doctor" on the peer shows whether the client is outside this gateway's subnets`
	}
	return why, fix
}
