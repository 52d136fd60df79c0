package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/internal/store/setkeys"
	"sheaf/tools/sheaf/internal/display"
)

// This file words doctor's conclusion: whether a device is connected now and, if not, where the chain from the clients'
// LAN to their server first has a gap.

// A chainLink is one step of that chain.
type chainLink struct {
	name string
	// subjects lists the subjects of the findings that are about the link.
	subjects []string
	// gap is what is known apart from those findings, or zero.
	gap gap
}

// A gap says why a link is not known to work.
type gap struct {
	state linkState
	why   string // why is empty if a warning or failure has the reason.
}

type linkState string

const (
	linkMissing   linkState = "missing"
	linkDoubtful  linkState = "doubtful"
	linkUnchecked linkState = "unchecked"
)

// conclusion returns the line that follows the summary. It begins with the present, and no login hides a gap.
func (d *doctor) conclusion() string {
	l := d.firstGap()
	text := d.describePresent()
	past := d.describePast()
	switch {
	case text != "" && l.gap.why != "": // No warning or failure is about the path.
		return text
	case text != "": // A connection stays open for a while after its path has broken.
	case d.contact != contactStopped:
		text = "it is unknown whether a device is connected now"
	case past != "":
		text = noDevice + "; " + past
	default:
		text = noDevice
	}
	text += fmt.Sprintf("; the first %s link is %s", l.gap.state, l.name)
	if l.gap.why != "" {
		text += ": " + l.gap.why
	}
	return text
}

// noDevice claims no more than the gateway knows, which follows neither UDP nor every TCP connection.
const noDevice = "no device is connected now, as far as doctor can see"

func isConnected(c status.Client) bool { return c.Connected }

// clientsOf returns the present and recent clients of a peer that is up.
func clientsOf(p *status.Peer) []status.Client {
	switch {
	case !p.Up:
		return nil
	case p.Reached == nil:
		return p.Clients
	}
	return append(slices.Clip(p.Clients), *p.Reached)
}

// clients returns the clients of all peers.
func (d *doctor) clients() (all []status.Client) {
	if !d.isRunning() {
		return nil
	}
	for i := range d.running.Peers {
		all = append(all, clientsOf(&d.running.Peers[i])...)
	}
	return all
}

// describePresent describes a client that is connected, or returns "".
func (d *doctor) describePresent() (text string) {
	if !d.isRunning() || d.cfg == nil {
		return ""
	}
	served := 0
	for i := range d.running.Peers {
		if own := d.describeConnected(&d.running.Peers[i]); own != "" {
			text = "a device is connected now: " + own
			served++
		}
	}
	if served > 0 && d.cfg.Listen != "" && len(d.running.Peers) > 1 {
		text += fmt.Sprintf("; that holds for %d of %s", served, display.Count(uint64(len(d.running.Peers)), "peer"))
	}
	return text
}

func (d *doctor) describeConnected(p *status.Peer) string {
	clients := clientsOf(p)
	if i := slices.IndexFunc(clients, isConnected); i >= 0 {
		return fmt.Sprintf("%s is logged in at %v", d.nameClient(p, clients[i].Address), clients[i].Server)
	}
	// The open connections may be those whose logins are known to have ended or failed.
	isFollowed := func(c status.Client) bool { return c.Login != status.LoginUnseen }
	if p.Up && p.Split != nil && p.Split.Connections > 0 && !slices.ContainsFunc(clients, isFollowed) {
		return "split mode has " + display.Count(uint64(p.Split.Connections), "connection") + " open, but no login was seen"
	}
	return ""
}

// describePast describes a client that has lately got through, or returns "".
func (d *doctor) describePast() string {
	if !d.isRunning() || d.cfg == nil {
		return ""
	}
	for i := range d.running.Peers {
		if text := d.describeReached(&d.running.Peers[i]); text != "" {
			return text
		}
	}
	return ""
}

func (d *doctor) describeReached(p *status.Peer) string {
	c := p.Reached
	if c == nil { // A gateway of release 0.8.0 or earlier has only the verdict.
		for _, v := range p.Verdicts {
			if v.Question == status.QuestionReachability && v.Answer == status.AnswerYes {
				return v.Text
			}
		}
		return ""
	}
	who := d.nameClient(p, c.Address)
	if c.Login == status.LoginAccepted {
		return fmt.Sprintf("%s logged in at %v %s ago", who, c.Server, display.Duration(c.Age))
	}
	return fmt.Sprintf("%s connected to %v %s ago and may still be connected, but no login was seen", who, c.Server, display.Duration(c.Age))
}

func (d *doctor) nameClient(p *status.Peer, client netip.Addr) string {
	if slices.Contains(p.Addresses, client) || d.isGatewayAddress(hostPrefix(client)) {
		return client.String() + ", which is a gateway itself,"
	}
	return client.String()
}

// firstGap returns the first link with a problem, or else the first one that is unchecked.
func (d *doctor) firstGap() chainLink {
	if found := d.gatewayGap(); found.state != "" {
		return chainLink{name: "the gateway", gap: found}
	}
	chain := d.chain()
	for i := range chain {
		if found := d.gapIn(chain[i].subjects); found.state != "" {
			chain[i].gap = found
		}
	}
	if i := slices.IndexFunc(chain, func(l chainLink) bool { return l.gap.state == linkMissing || l.gap.state == linkDoubtful }); i >= 0 {
		return chain[i]
	}
	return chain[slices.IndexFunc(chain, func(l chainLink) bool { return l.gap.state == linkUnchecked })]
}

func (d *doctor) gatewayGap() gap {
	switch {
	case d.cfg == nil:
		return gap{linkMissing, "it has no valid configuration"}
	case d.isRunning():
		return gap{}
	case d.contact != contactStopped:
		return gap{linkUnchecked, "doctor cannot query it"}
	}
	return gap{linkMissing, "it is not running"}
}

// chain returns the links of a running gateway in the order in which a client's packet meets them. The last one stands
// for what this host can never check.
func (d *doctor) chain() []chainLink {
	const idle = "doctor sees only open TCP connections; keep a client connected, and if it is still not seen, "
	lan := chainLink{name: "this host's LAN", subjects: []string{subjectLAN}}
	routes := chainLink{name: "the route into the tunnel", subjects: []string{"interface", "address", "routes", "ip rules", "rp_filter", string(status.QuestionBypass)}}
	forwarding := chainLink{name: "forwarding", subjects: []string{"forwarding"}}
	firewall := chainLink{name: "this host's firewall", subjects: []string{"firewall", "redirect"}}
	tunnel := chainLink{name: "the tunnel", gap: d.tunnelGap()}
	server := chainLink{name: "the way to the server", subjects: []string{"server", "broker", "upstream", "return path", string(status.QuestionReachability)}}
	if d.cfg.Listen == "" {
		routes.gap = d.siteRouteGap()
		clients := chainLink{name: "the clients' way to this gateway", gap: gap{linkUnchecked, idle + "check its route or its broker's address"}}
		return []chainLink{lan, routes, forwarding, firewall, tunnel, server, clients}
	}
	siteLAN, reach := chainLink{name: "the site's LAN", gap: d.siteLANGap()}, chainLink{name: "reach", gap: d.reachGap()}
	clients := chainLink{name: "the clients' side", gap: gap{linkUnchecked, idle + `run "sheaf doctor" on its gateway`}}
	return []chainLink{siteLAN, tunnel, reach, routes, forwarding, firewall, lan, server, clients}
}

// gapIn returns the gap that the worst finding on some subjects shows.
func (d *doctor) gapIn(subjects []string) (found gap) {
	for _, k := range d.kinds {
		switch {
		case !slices.Contains(subjects, k.subject):
		case k.severity == severityFailure:
			return gap{state: linkMissing}
		case k.severity == severityWarning:
			found = gap{state: linkDoubtful}
		case k.severity == severitySkipped && found.state == "" && !slices.Contains(questions, status.Question(k.subject)):
			found = gap{linkUnchecked, k.first}
		}
	}
	return found
}

func (d *doctor) tunnelGap() gap {
	switch {
	case len(d.running.Peers) == 0:
		return gap{linkMissing, "this gateway has no peer"}
	case isTunnelDown(d.running):
		return gap{state: linkMissing}
	}
	return gap{}
}

// siteRouteGap has a gap if a site knows of no server behind its hub.
func (d *doctor) siteRouteGap() gap {
	_, hasJoined := d.joinNote()
	if !hasJoined || d.routesToHubLAN() || len(d.invitedBrokers())+len(d.running.Steering) > 0 {
		return gap{}
	}
	return gap{linkUnchecked, `this site routes only the hub's tunnel address; "sheaf set reach+=PREFIX" on the hub adds the server's network`}
}

// siteLANGap has a gap if a hub knows no LAN of any of its sites.
func (d *doctor) siteLANGap() gap {
	hasLAN := func(p status.Peer) bool { return len(p.Allowed) > len(p.Addresses) }
	if d.cfg.Enrol == nil || slices.ContainsFunc(d.running.Peers, hasLAN) {
		return gap{}
	}
	return gap{linkUnchecked, `the hub knows none, so only the sites' gateways can connect; "sheaf peer add-subnet" adds one`}
}

// reachGap has a gap if no peer may reach any server.
func (d *doctor) reachGap() gap {
	hasReach := func(p engine.Peer) bool { return len(setkeys.AccessOf(d.cfg, p.Site).Reach(p.Reach)) > 0 }
	if len(d.running.Adopted) > 0 || slices.ContainsFunc(d.cfg.Peers, hasReach) {
		return gap{}
	}
	return gap{linkMissing, `no peer may reach a server; "sheaf set reach+=PREFIX" permits the server's network`}
}
