package doctor

import (
	"fmt"
	"slices"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/internal/store/setkeys"
	"sheaf/tools/sheaf/internal/display"
)

// This file words doctor's conclusion: whether a client has got through and, if not, where the chain from the clients'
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

// conclusion returns the line that follows the summary.
func (d *doctor) conclusion() string {
	if text := d.describeSuccess(); text != "" {
		return text
	}
	l := d.firstGap()
	text := fmt.Sprintf("no client has been seen to get through; the first %s link is %s", l.gap.state, l.name)
	if l.gap.why != "" {
		text += ": " + l.gap.why
	}
	return text
}

// describeSuccess describes a client that has got through, or returns "".
func (d *doctor) describeSuccess() (text string) {
	if !d.isRunning() || d.cfg == nil {
		return ""
	}
	served := 0
	for i := range d.running.Peers {
		if own := d.describeClient(&d.running.Peers[i]); own != "" {
			text = own
			served++
		}
	}
	if served > 0 && d.cfg.Listen != "" && len(d.running.Peers) > 1 {
		text += fmt.Sprintf("; that holds for %d of %s", served, display.Count(uint64(len(d.running.Peers)), "peer"))
	}
	return text
}

func (d *doctor) describeClient(p *status.Peer) string {
	c := p.Reached
	if c == nil { // A gateway of release 0.8.0 or earlier has only the verdict.
		for _, v := range p.Verdicts {
			if v.Question == status.QuestionReachability && v.Answer == status.AnswerYes {
				return "a client has got through: " + v.Text
			}
		}
		return ""
	}
	who := c.Address.String()
	if slices.Contains(p.Addresses, c.Address) || d.isGatewayAddress(hostPrefix(c.Address)) {
		who += ", which is a gateway itself,"
	}
	switch {
	case c.Connected:
		return fmt.Sprintf("a client has got through: %s is logged in at %v", who, c.Server)
	case c.Login == status.LoginAccepted:
		return fmt.Sprintf("a client has got through: %s logged in at %v %s ago", who, c.Server, display.Duration(c.Age))
	}
	return fmt.Sprintf("a client has got through: %s connected to %v %s ago, but no login was seen", who, c.Server, display.Duration(c.Age))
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
	case d.mayBeRunning:
		return gap{linkUnchecked, "doctor cannot query it"}
	}
	return gap{linkMissing, "it is not running"}
}

// chain returns the links of a running gateway in the order in which a client's packet meets them. The last one stands
// for what this host can never check.
func (d *doctor) chain() []chainLink {
	const idle = "no TCP connection has arrived lately, and doctor does not follow UDP; let a client try, and "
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
