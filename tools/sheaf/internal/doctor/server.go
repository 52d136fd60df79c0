package doctor

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"sheaf/engine"
	"sheaf/engine/config/configedit"
	"sheaf/engine/health"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/usertext"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/base/machine"
)

// A Server is a server whose path is to be tested. The zero value means none.
type Server struct {
	Host string
	Port uint16
}

// ParseServer parses HOST:PORT, which may be written as a URL such as mqtt://HOST:PORT.
func ParseServer(text string) (Server, error) {
	address := strings.TrimSpace(text)
	if _, rest, ok := strings.Cut(address, "://"); ok {
		address, _, _ = strings.Cut(rest, "/")
	}
	host, service, _ := net.SplitHostPort(address)
	port, err := strconv.ParseUint(service, 10, 16)
	if err != nil || host == "" || port == 0 {
		return Server{}, fmt.Errorf("%q: expected HOST:PORT, such as 10.2.0.10:1883 or [fd00:2::10]:1883", text)
	}
	return Server{host, uint16(port)}, nil
}

// maxServerAddresses is how many of a name's addresses are tested.
const maxServerAddresses = 4

// checkServer asks the running gateway to connect to the server.
func (d *doctor) checkServer(ctx context.Context) {
	if d.server == (Server{}) {
		return
	}
	if !d.isRunning() {
		d.fail(subjectServer, plain("start the gateway, and give doctor access to its control socket"),
			"%s was not tested: no gateway answers", d.server.Host)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(d.timeout, DefaultTimeout))
	defer cancel()
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", d.server.Host)
	if err != nil {
		d.fail(subjectServer, d.fixForLookup(err, "correct the name, or use the server's IP address"), "%v", err)
		return
	}
	for _, a := range addresses[:min(len(addresses), maxServerAddresses)] {
		to := d.forwardTarget(netip.AddrPortFrom(a.Unmap(), d.server.Port))
		switch t, err := engine.NewClient(d.control()).Try(ctx, to); {
		case ctx.Err() != nil:
			d.fail(subjectServer, plain("raise --timeout"), "the test of %v did not finish in time", to)
		case err != nil:
			d.fail(subjectServer, plain("see the gateway's log"),
				"%v was not tested: %v", to, err)
		default:
			d.reportTrial(to, &t)
			if t.Outcome != status.OutcomeConnected {
				d.failedTrials = append(d.failedTrials, to)
			}
		}
	}
}

// forwardTarget returns the server of the [[forward]] that listens at an address, or that address.
func (d *doctor) forwardTarget(at netip.AddrPort) netip.AddrPort {
	for _, f := range d.cfg.Forward {
		host, port, _ := net.SplitHostPort(strings.TrimPrefix(f.From, "tcp:"))
		to, err := netip.ParseAddrPort(f.To)
		if err == nil && port == strconv.Itoa(int(at.Port())) &&
			(host == at.Addr().String() || at.Addr().IsLoopback()) {
			return to
		}
	}
	return at
}

const ignoredPing = "%v neither refuses nor answers a ping over UDP, which an MQTT-SN gateway may ignore; test it with a client"

// success says what a server has done in a trial that has succeeded.
func success(t *status.Trial) string {
	if t.UDP {
		return "answers over UDP"
	}
	return "accepts connections"
}

func (d *doctor) reportTrial(to netip.AddrPort, t *status.Trial) {
	where := "from this host, outside the tunnel"
	atPeer := advice.On(t.Peer, usertext.Requote(fmt.Sprintf("sudo sheaf doctor '%v'", to)))
	var next advice.Text
	if t.Peer != "" {
		where = "through peer " + t.Peer
		next = advice.Textf("; to see the other end, run on %s: %s", t.Peer, atPeer)
	}
	listen := fixf("make the server listen on %v with its usual access rules, not only on loopback (mosquitto: "+
		`"listener %d %[1]v", beside the listeners that it has)`,
		t.Server.Addr(), t.Server.Port())
	switch t.Outcome {
	case status.OutcomeConnected:
		d.ok(subjectServer, "%v %s %s (%s)", t.Server, success(t), where, display.Duration(t.Took))
	case status.OutcomeInconclusive:
		d.skip(subjectServer, ignoredPing, t.Server)
	case status.OutcomeNoRoute:
		d.fail(subjectServer, d.fixForUnroutedServer(to),
			"%v is in no peer's allowed list, and peers cannot reach it at this end", to.Addr())
		return
	case status.OutcomePeerDown:
		d.fail(subjectServer, plain("fix the connection to the peer first"),
			"the tunnel to %v is down: %s", to, cmp.Or(t.Error, "no peer is available"))
	case status.OutcomeNoSource:
		d.caution(subjectServer, plain("test it from a client, or from the other end"),
			"%v was not tested: this gateway has no address to connect from, or passes it on by name", to)
	case status.OutcomeDenied:
		d.fail(subjectServer, fixf("to see how to permit it, run on %s: %s", t.Peer, atPeer),
			"peer %s rejects %v, which is outside its reach list for this gateway", t.Peer, to)
	case status.OutcomeRefused:
		d.fail(subjectServer, fixf("start the server, check the port, and %s%s", listen, next),
			"%v refuses connections %s", t.Server, where)
	case status.OutcomeLoopbackOnly:
		d.fail(subjectServer, listen, "the server on port %d listens only on loopback", t.Server.Port())
	case status.OutcomeSilent:
		if t.UDP {
			where = "over UDP " + where
		}
		fix := "check that the server is up and not firewalled"
		if t.Peer != "" {
			fix += fmt.Sprintf(
				", that the peer forwards packets and lists one of %v in allowed, and that the server has a route back",
				t.From)
		}
		d.fail(subjectServer, fixf("%s%s", fix, next), "%v does not answer %s", t.Server, where)
	default:
		d.fail(subjectServer,
			fixf("check that the server's host is up, and the routes and firewalls before it%s", next),
			"%v is unreachable %s: %s", t.Server, where, t.Error)
	}
	say := d.warn
	if t.Permitted == 0 {
		say = d.fail
	}
	for _, peer := range t.Denied {
		words, line := health.ReachFix(to.String(), peer, d.isSite(peer))
		say(subjectServer, fixf("%s: %s", words, line), "%v is outside the reach list of peer %s", to, peer)
	}
}

// fixForUnroutedServer says how to send a server's traffic through the tunnel. A site that has joined gets its routes
// from the hub, which must also permit the server.
func (d *doctor) fixForUnroutedServer(to netip.AddrPort) remedy {
	const useRemote = "use the address that the server has at the other end"
	facts, _ := configedit.ReadJoinFacts(d.path) // The check of the configuration reports an error.

	switch {
	case facts.Name == "" || d.cfg.SettingsFrom == "":
		return plain(useRemote + ", and list its subnet in allowed")
	case !to.Addr().IsGlobalUnicast():
		return plain(useRemote)
	}

	set := fmt.Sprintf("set %s --site %s", display.ShellQuote("reach+="+to.String()), display.ShellQuote(facts.Name))
	return fixf(useRemote+"; if this is that address, run on the hub: %s", onHub(set))
}

// isSite reports whether this gateway is the hub of a peer, as far as the configuration shows that.
func (d *doctor) isSite(peer string) bool {
	isHub := machine.EnrolsSites(d.cfg) || d.cfg.Sites != nil
	return isHub && peer != d.cfg.SettingsFrom
}
