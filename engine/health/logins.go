package health

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"sheaf/engine/observe/logins"
	"sheaf/engine/observe/reply"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
)

// This file has the part of reachability that follows from the brokers' answers.

const (
	// maxListed limits the clients in a peer's status.
	maxListed = 64
	// These are the registered ports of MQTT without and with TLS.
	mqttPort  = 1883
	mqttsPort = 8883

	fixReadLog  = "the broker's log has the details"
	fixUniqueID = "give each client its own identifier, because a broker closes a connection when another one uses the same"
	fixUseTLS   = "turn TLS on in the client, or use the broker's port without TLS"
	fixAvoidTLS = "turn TLS off in the client, or use the broker's port for TLS"
	fixPermit   = "permit the topic for this client in the broker's access rules, or correct the topic"
	fixIdentity = `a device that logs in with a certificate needs an identity ("%s"), and with strict_identities it must present that certificate to its site`
)

func (e Reachability) fixHangingUp() remedy {
	return fixf(`check that the broker is running, also behind any proxy, and read its log, which may name a limit or a fault of the client; `+
		`"%s" on the hub tests any upstream`, e.Access.atHub("sheaf doctor"))
}

// A problem is what a broker has done to one or more clients.
type problem struct {
	server netip.AddrPort
	// The sentence is the server, action, the clients, the age, and then any details and reason. Clients share it
	// unless their servers, actions or reasons differ.
	action, details, reason string
	fix                     remedy
	at                      time.Duration
	clients                 []string
	// isTriedElsewhere is set if the clients try the server on another path or at another address.
	isTriedElsewhere bool
}

func (p *problem) text(now time.Duration) string {
	text := fmt.Sprintf("%v %s %s %s ago%s", p.server, p.action, nameSome(p.clients), duration(now-p.at), p.details)
	if p.reason != "" {
		text += ": " + p.reason
	}
	return text
}

// nameOf names a client. Its identifier is quoted, because the client can put anything into it.
func nameOf(c *logins.Client) string {
	if c.ID == "" {
		return c.Address.String()
	}
	return fmt.Sprintf("%v (%q)", c.Address, c.ID)
}

// problemOf returns a client's worst problem. Its action is empty if there is none.
func (e Reachability) problemOf(c *logins.Client) (p problem) {
	switch d := &c.Denial; {
	case c.Result.Failed():
		p = e.explainLogin(c)
		p.at = c.At
		if clause, fix, ok := e.explainElsewhere(c.Server, []netip.Addr{c.Address}); ok && isUnexplained(c.Result) {
			p.reason += clause
			p.fix = fix
			p.isTriedElsewhere = true
		}
		if c.NoCertificate != nil && (c.Result == logins.Refused || c.Result == logins.Closed) {
			p.reason += "; the hub presented no identity, because " + c.NoCertificate.Error()
			p.fix = fixf("%s; "+fixIdentity,
				p.fix.Text, advice.Here("sheaf identity add SITE --certificate FILE --key FILE"))
			// The status has one list for the commands of the reason and of the fix.
			p.fix.Commands = append(p.fix.Commands, advice.Of(c.NoCertificate).Commands...)
		}
	case c.Drops.IsProblem():
		p = explainDrops(c)
		p.at = c.Drops.At
	case !d.Reason.IsZero():
		p = problem{action: "refused " + nameRequest(d) + " of", at: d.At}
		p.reason, p.fix = explain(d.Reason, fixPermit)
	case c.Unacknowledged > 0:
		p = problem{
			action: "was sent a message by", at: c.OldestAt,
			details: fmt.Sprintf(", and has left %s unacknowledged since", count(c.Unacknowledged, "message")),
			fix: plain("check the broker's load, quotas and access rules; clients repeat such messages only when they connect again, " +
				"and a bridge stays below a quota with a lower max_inflight_messages"),
		}
	case c.Visits.IsProblem() && !e.isLockedOut(c.Address, c.Server):
		p = explainVisits(&c.Visits)
	default:
		return p
	}
	p.server = c.Server
	p.clients = []string{nameOf(c)}
	return p
}

// nameRequest says what a broker has refused, as far as its protocol shows that.
func nameRequest(d *logins.Denial) string {
	switch {
	case d.IsSubscription:
		return "a subscription"
	case d.Reason.Protocol == reply.MQTT, d.Reason.Protocol == reply.NATS:
		return "a message"
	}
	return "a request"
}

// isUnexplained reports whether a login has failed without a reason from the broker.
func isUnexplained(r logins.Result) bool {
	return r == logins.Closed || r == logins.Unanswered || r == logins.Aborted
}

func (e Reachability) explainLogin(c *logins.Client) problem {
	const turnedAway = "turned away"
	switch c.Result {
	case logins.Refused:
		reason, fix := explain(c.Reason,
			"correct the client's user name, password or certificate, or permit the client at the broker")
		if c.Reason.IsHTTP() {
			return problem{action: "refused the WebSocket upgrade of", reason: reason, fix: fix}
		}
		return problem{action: "refused the login of", reason: reason, fix: fix}
	case logins.ExpectsTLS:
		return problem{
			action: turnedAway,
			reason: "that port expects TLS, which the client does not use",
			fix:    plain(fixUseTLS),
		}
	case logins.LacksTLS:
		return problem{
			action: turnedAway,
			reason: "the client uses TLS, which that port does not",
			fix:    plain(fixAvoidTLS),
		}
	case logins.HandshakeRefused:
		return problem{
			action: turnedAway,
			reason: "it refused the TLS handshake",
			fix:    plain("check the client's TLS version, cipher suites and server name; " + fixReadLog),
		}
	case logins.Aborted:
		return problem{
			action: turnedAway, reason: "it ended the connection during or right after the TLS handshake",
			fix: plain("read the broker's log, which shows whether it has missed or refused a client certificate"),
		}
	case logins.OtherProtocol:
		return problem{
			action: turnedAway,
			reason: "it answered in another protocol",
			fix:    plain("check the port, and whether the client must use WebSocket there, and with which path"),
		}
	}
	p := problem{
		action: "hung up on",
		reason: "the connection was accepted, and then closed without a reply",
		fix:    e.fixHangingUp(),
	}
	if c.Result == logins.Unanswered {
		p = problem{
			action: "did not answer", reason: "the connection was accepted, but the login got no reply",
			fix: plain("check whether the broker hangs or is overloaded, and that the port is one for the client's protocol"),
		}
	}
	isPlain := c.Transport == logins.Unencrypted && !c.IsSilent
	switch hasTLS, hasPlain := e.transportsOf(c.Server); {
	case c.Transport == logins.TLS && hasPlain && !hasTLS:
		p.reason = p.reason + "; the client uses TLS, which that port probably does not"
		p.fix = fixf(fixAvoidTLS+"; otherwise %s", p.fix.Text)
	case isPlain && hasTLS && !hasPlain:
		p.reason = p.reason + "; that port probably expects TLS, which the client does not use"
		p.fix = fixf(fixUseTLS+"; otherwise %s", p.fix.Text)
	case hasTLS, hasPlain:
	case c.Transport == logins.TLS && c.Server.Port() == mqttPort:
		p.reason += "; the client uses TLS, which is unusual on that port"
	case c.Transport == logins.TLS && c.Server.Port() != mqttsPort:
		p.reason += "; the client uses TLS"
	case isPlain && c.Server.Port() == mqttsPort:
		p.reason += "; the client is unencrypted, and a broker usually expects TLS on that port"
	}
	return p
}

// transportsOf reports whether a server has been seen to take clients with and without TLS.
func (e Reachability) transportsOf(server netip.AddrPort) (hasTLS, hasPlain bool) {
	for i := range e.Logins.Clients {
		if c := &e.Logins.Clients[i]; c.Server == server {
			hasTLS = hasTLS || (c.Transport == logins.TLS && (c.Result == logins.Accepted || c.Result == logins.Unseen))
			hasPlain = hasPlain ||
				(c.Transport == logins.Unencrypted && (c.Result == logins.Accepted || c.Result == logins.Refused))
		}
	}
	return hasTLS, hasPlain
}

func explainDrops(c *logins.Client) problem {
	d := &c.Drops
	p := problem{action: "disconnected"}
	if d.IsPattern {
		p.details = fmt.Sprintf(", and has done so %d times", d.Count)
	}
	switch {
	case d.Rival.IsValid():
		p.reason = "clients with one identifier keep taking over each other's session"
		p.fix = plain(fixUniqueID)
		p.details += fmt.Sprintf(", last for a connection from %v", d.Rival)
	case d.RivalPeer != "" && d.IsPattern:
		p.reason = "a client at " + d.RivalPeer +
			" has the same identifier, and they keep taking over each other's session"
		p.fix = plain(fixUniqueID)
	case !d.Reason.IsZero():
		p.reason, p.fix = explain(d.Reason, fixPermit)
	case d.Unacknowledged > 0:
		p.reason = "it closed the connection instead of acknowledging a message"
		p.fix = plain("check that the broker permits the message's topic and size, and that no other client has the same identifier; " +
			fixReadLog)
	case c.ID == "":
		p.reason = "it keeps closing the connection"
		p.fix = plain("check that the broker permits the client's topics and the size of its messages, " +
			"and the idle timeout of any proxy before it; " + fixReadLog)
	default:
		p.reason = "it keeps closing the connection, perhaps because a client elsewhere with the same identifier takes over the session"
		p.fix = plain("give each client its own identifier, and check that the broker permits its topics and the size of its messages; " +
			fixReadLog)
	}
	return p
}

func explainVisits(v *logins.Visits) problem {
	p := problem{
		action: "turned away", at: v.At,
		details: fmt.Sprintf(", and %d connections in a row have ended at once", v.Count),
		reason:  "each was answered with an error",
		fix:     plain("check the client's password and permissions, and any server behind a proxy; the server's log has the details"),
	}
	switch {
	case !v.HaveErrors:
		p.action = "seems to have turned away"
		p.reason = "the client used to stay connected"
	case v.HTTPStatus != 0:
		p.reason += fmt.Sprintf(" (HTTP status %d)", v.HTTPStatus)
	}
	return p
}

// judgeLogins adds the clients' problems, unless the server's port has closed since. That must be repaired first.
func (e Reachability) judgeLogins(a *answers) {
	var all []problem
	for i := range e.Logins.Clients {
		p := e.problemOf(&e.Logins.Clients[i])
		k := slices.IndexFunc(all, func(o problem) bool {
			return o.server == p.server && o.action == p.action && o.reason == p.reason
		})
		switch {
		case p.action == "", e.isPortClosedSince(p.server, p.at):
		case k < 0:
			all = append(all, p)
		case p.at > all[k].at:
			p.clients = append(all[k].clients, p.clients...)
			all[k] = p
		default:
			all[k].clients = append(all[k].clients, p.clients...)
		}
	}
	for _, p := range all[:min(len(all), maxNamed)] {
		v := a.no(p.fix, "%s", p.text(e.Now))
		if p.isTriedElsewhere {
			v.Server = p.server
		}
	}
	if more := len(all) - maxNamed; more > 0 {
		a.no(remedy{}, "brokers have caused clients %s", count(more, "more problem"))
	}
}

// hasFailedLogin reports whether a client's failure at a server is described by its login.
func (e Reachability) hasFailedLogin(client netip.Addr, server netip.AddrPort) bool {
	return slices.ContainsFunc(e.Logins.Clients, func(c logins.Client) bool {
		return c.Address == client && c.Server == server && c.Result.Failed()
	})
}

// describeAccepted describes the clients that brokers have let in. It returns "" if there are none.
func (e Reachability) describeAccepted() string {
	var servers []string
	var acknowledged uint64
	isAccepted := func(c *logins.Client) bool { return c.Result == logins.Accepted }
	clients, connected := e.Logins.CountPrograms(isAccepted)
	for i := range e.Logins.Clients {
		if c := &e.Logins.Clients[i]; isAccepted(c) {
			acknowledged += c.Acknowledged
			servers = appendNew(servers, c.Server.String())
		}
	}
	if clients == 0 {
		return ""
	}
	text := fmt.Sprintf("%s let %s in (%d connected now)", nameSome(servers), count(clients, "client"), connected)
	if acknowledged > 0 {
		text += " and acknowledged " + count(acknowledged, "message")
	}
	if e.Logins.IsPartial {
		text += "; there are too many connections to follow all of them"
	}
	return text
}

// describeUnseen describes the connections whose logins were not seen. It returns "" if there are none.
func (e Reachability) describeUnseen() string {
	var servers, visitors []string
	why := "the login is compressed, redirected or not MQTT, NATS, AMQP or STOMP, or the broker has not answered yet"
	for i := range e.Logins.Clients {
		c := &e.Logins.Clients[i]
		if c.Result != logins.Unseen && c.Result != logins.Pending {
			continue
		}
		servers = appendNew(servers, c.Server.String())
		if c.Visits.Count > 0 {
			visitors = appendNew(visitors, c.Address.String())
		}
		if c.Transport == logins.TLS {
			why = "TLS hides whether the client was let in"
		}
	}
	for _, a := range e.Attempts {
		isFollowed := func(c logins.Client) bool { return c.Server == a.Server }
		if isClientSuccess(a) && !slices.ContainsFunc(e.Logins.Clients, isFollowed) {
			servers = appendNew(servers, a.Server.String())
		}
	}
	if len(servers) == 0 {
		return ""
	}
	if len(visitors) > 0 {
		why += fmt.Sprintf("; the connections of %s keep ending at once, "+
			"which is normal only for health checks and for clients that connect for each message", nameSome(visitors))
	}
	return fmt.Sprintf("only the TCP connection to %s was seen: %s", nameSome(servers), why)
}

func appendNew(list []string, s string) []string {
	if len(list) > maxNamed || slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}

// nameSome lists the first few names.
func nameSome(names []string) string {
	if len(names) > maxNamed {
		return strings.Join(names[:maxNamed], ", ") + " and others"
	}
	return strings.Join(names, ", ")
}

// Clients returns the clients for a peer's status.
func (e Reachability) Clients() []status.Client {
	all := slices.Clone(e.Logins.Clients)
	slices.SortStableFunc(all, func(a, b logins.Client) int { return cmp.Compare(b.HeardAt, a.HeardAt) })
	var troubled, others []status.Client
	for i := range all {
		c := &all[i]
		s := status.Client{
			Address: c.Address, Server: c.Server, ID: c.ID, Login: loginOf(c.Result), Age: e.Now - c.At,
			Connected: c.IsConnected, Acknowledged: c.Acknowledged, Unacknowledged: c.Unacknowledged,
		}
		if p := e.problemOf(c); p.action != "" {
			s.Problem = p.text(e.Now)
			s.Fix = p.fix.Words
			s.Commands = advice.ToStatus[status.Command](p.fix.Commands)
			troubled = append(troubled, s)
		} else {
			others = append(others, s)
		}
	}
	return append(troubled, others...)[:min(len(all), maxListed)]
}

func loginOf(r logins.Result) status.Login {
	switch r {
	case logins.Pending:
		return status.LoginPending
	case logins.Accepted:
		return status.LoginAccepted
	case logins.Unseen:
		return status.LoginUnseen
	case logins.Closed:
		return status.LoginClosed
	case logins.Unanswered:
		return status.LoginUnanswered
	}
	return status.LoginRefused
}
