package health

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"sheaf/engine/status"
	"sheaf/engine/status/waycount"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/cidr"
)

// Bypass is the evidence on whether pub-sub connections pass beside the tunnel to a peer.
type Bypass struct {
	// Site is the peer's name if this gateway is its hub, and empty if this gateway is the site.
	Site     string
	Obstacle Obstacle
	// HasNoLAN is set if a hub accepts only the site's own address.
	HasNoLAN bool
	Found    []Bypassing
	// More is set if connections to further servers were left out.
	More bool
	// HasQuiet is set if an adopted server has a silent connection beside the tunnel, which may still be in use.
	HasQuiet bool
	// Unchecked says which connections could not be seen, and why. It is empty if all could.
	Unchecked string
	// Adopts is set if the site has adopted servers. Paths is then nil until it has reported them.
	Adopts bool
	Paths  *status.Paths
	// Lockouts has the devices that have also tried the direct path in vain.
	Lockouts []Lockout

	// isDirectExplained is set if another verdict names the cause of the devices on the direct path.
	isDirectExplained bool
	// forbiddingPorts has the ports of the adopted servers that another verdict reports for the HTTP status 403.
	// Behind a NAT, their addresses differ from those in Found.
	forbiddingPorts []uint16
}

// An Obstacle keeps a site from adopting any server.
type Obstacle uint8

// These are the obstacles.
const (
	NoObstacle Obstacle = iota
	NoSettings          // The site takes no settings from the hub.
	Userspace           // The site has no TUN interface.
	Declined            // The site's own file declines adoption.
)

// Bypassing describes the connections that pass beside the tunnel to one server for one cause.
type Bypassing struct {
	Server netip.AddrPort
	Cause  BypassCause
	// Why completes the cause DirectPath.
	Why string
	// Adopt is the server as "sheaf set" needs it.
	Adopt string
	// IsHub is set if the server has the hub's address.
	IsHub bool
	// Clients holds some of the clients, and LAN the site's network of one that is not the gateway itself.
	Clients []netip.Addr
	LAN     string
	// Connections counts those that are open or have just closed.
	Connections int
}

// A BypassCause says why connections pass beside the tunnel.
type BypassCause uint8

// These are the causes.
const (
	NotAdopted BypassCause = iota
	UnknownLAN             // The server is adopted, but the clients are outside the site's subnets.
	NotSteered             // The server is adopted, and the hub cannot see why the connections stay outside.
	DirectPath             // The server is adopted, and is on its direct path for a reason that is reported or will pass.
)

// Judge returns the verdicts. There are none if the evidence is nil.
func (e *Bypass) Judge() []status.Verdict {
	if e == nil {
		return nil
	}
	a := answers{question: status.QuestionBypass}
	var expected string
	hasDirect := e.Paths != nil && e.Paths.Direct > 0
	switch {
	case hasDirect && e.Site != "" && !e.isDirectExplained:
		a.no(e.directFix(), "%s", e.describeDirect())
	case hasDirect: // Another verdict names the cause: the site's on adoption, or the hub's on the server.
		expected = e.describeDirect()
	}
	for _, b := range e.Found {
		switch seen := e.describe(b); {
		case e.Obstacle == Declined:
			expected = seen + ", because the site declines adoption"
		case hasDirect && (b.Cause == DirectPath || b.Cause == NotSteered): // The site's own account explains these.
		case e.isSearch(b):
			expected = seen + ", because devices that do not get in also try the direct path"
		case b.Cause == NotSteered && slices.Contains(e.forbiddingPorts, b.Server.Port()):
			expected = seen + ", because devices that get HTTP 403 through the tunnel try the direct path"
		case b.Cause == DirectPath:
			expected = seen + ", on the adopted server's direct path: " + b.Why
		case b.Cause == UnknownLAN:
			a.no(fixf("on the hub, with this site's name, and with --map if other sites have the same addresses or this one has no NAT "+
				"(%s), run: %s",
				cidr.MapCaution, e.atHub("sudo sheaf peer add-subnet NAME "+subnetArguments(b.LAN))),
				"%s, although the server is adopted, because the hub does not know that LAN", seen)
		case b.Cause == NotSteered:
			a.no(fixf(`run "sheaf doctor" on the site; if the hub does not know the clients' LAN, add it with "%s"; `+
				`if the site's gateway is not the clients' router, see "A gateway beside the router" in docs/existing-fleet.md`,
				e.atHub("sheaf peer add-subnet", e.Site, "PREFIX")),
				"%s, although the server is adopted", seen)
		default:
			a.no(e.adoption(b), "%s", seen)
		}
	}
	if e.More && len(a.list) > 0 {
		a.no(remedy{}, "connections to further servers pass beside the tunnel")
	}
	switch {
	case expected != "":
		return a.otherwise(status.AnswerUnknown, "%s", expected)
	case e.HasQuiet:
		return a.otherwise(status.AnswerUnknown, "not checked whether a silent connection beside the tunnel is in use")
	case e.Adopts && e.Paths == nil:
		return a.otherwise(status.AnswerUnknown,
			"not checked: the site has not reported its devices on the direct path")
	case e.Unchecked != "":
		return a.otherwise(status.AnswerUnknown, "%s", e.Unchecked)
	case e.Site != "" && e.Adopts:
		return a.otherwise(status.AnswerYes,
			"no broker on this host has a connection from the site's outer address, and the site reports no device on the direct path")
	case e.Site != "":
		return a.otherwise(status.AnswerYes, "no broker on this host has a connection from the site's outer address")
	}
	return a.otherwise(status.AnswerYes, "this host has no connection to a remote broker outside the tunnel")
}

func (e *Bypass) atHub(line string, words ...string) advice.Command {
	return hubCommand(e.Site != "", line, words...)
}

// directFix says how a hub returns a site's devices to the tunnel.
func (e *Bypass) directFix() remedy {
	if lan, ok := waycount.FindAbsentLAN(e.Paths.DirectWhy); ok {
		return fixf("%s", lan.Fix(e.Site))
	}

	words := "remove the cause if it lasts; the devices return by themselves once the tunnel has worked for some minutes, or at once with this"
	if cure := waycount.Remedy(e.Paths.DirectWhy); cure != "" {
		words = cure + "; then run this"
	}
	return plain(words).run("sudo sheaf set --site", e.Site, "--reconnect")
}

func (e *Bypass) describeDirect() string {
	text := count(e.Paths.Direct, "device") + " on the direct path"
	if e.Paths.DirectWhy != "" {
		text += ": " + e.Paths.DirectWhy
	}
	return text
}

func (e *Bypass) describe(b Bypassing) string {
	var clients []string
	for _, c := range b.Clients[:min(len(b.Clients), maxNamed)] {
		clients = append(clients, c.String())
	}
	from := strings.Join(clients, ", ")
	if len(b.Clients) > maxNamed {
		from += " and others"
	}
	verb := "pass"
	if b.Connections == 1 {
		verb = "passes"
	}
	return fmt.Sprintf("%s from %s to %s %s beside the tunnel", count(b.Connections, "connection"), from, b.Adopt, verb)
}

// plainPorts lists the standard ports on which clients do not use TLS.
var plainPorts = []uint16{1883, 5672, 6379, 9092, 61613}

// adoption returns the fix for a server that is not adopted.
func (e *Bypass) adoption(b Bypassing) remedy {
	switch e.Obstacle {
	case Userspace:
		return plain(`point the clients at a [[forward]] of this gateway, because only a site in TUN mode can adopt a server; see "Userspace mode" in docs/reference/routing.md`)
	case NoSettings:
		return plain("route the server through the tunnel as in docs/reference/routing.md, " +
			"or set settings_from at the site, so that the hub can adopt the server")
	}

	adopt := "adopt+=" + b.Adopt
	var local advice.Command
	first := advice.Textf(
		`run "%s" on the hub to move the connections into the tunnel, with --site NAME for this site alone`,
		e.atHub("sudo sheaf set", adopt))
	if e.Site != "" {
		local = advice.Here("sudo sheaf set --site", e.Site, adopt)
		first = advice.Textf(
			`run "%s" to move the connections into the tunnel, or leave out --site for all sites`, local)
	}

	steps := append([]advice.Text{first}, e.preparations(b)...)
	if !slices.Contains(plainPorts, b.Server.Port()) {
		steps = append(steps,
			advice.Plain("clients with TLS save little unless you add --certificate FILE --key FILE with the broker's own certificate"))
	}
	return remedy{advice.Join(steps, "; "), local}
}

// preparations returns what must be true or done before the command that adopts a server works.
func (e *Bypass) preparations(b Bypassing) (steps []advice.Text) {
	if !b.IsHub && cidr.IsPublic(b.Server.Addr()) {
		steps = append(steps,
			advice.Plain("a cloud broker, whose addresses change, needs the set-up in docs/cloud.md instead"))
	}
	switch {
	case e.HasNoLAN:
		steps = append(steps, advice.Textf(`the hub knows no LAN of this site, so clients in one also need "%s"`,
			e.atHub("sheaf peer add-subnet", e.Site, "PREFIX")))
	case b.LAN != "":
		steps = append(steps, advice.Textf(`unless the hub knows the clients' LAN, it also needs "%s"`,
			e.atHub("sheaf peer add-subnet NAME "+subnetArguments(b.LAN))))
		if subnetArguments(b.LAN) != b.LAN {
			steps = append(steps, advice.Plain(cidr.MapCaution))
		}
	}
	return steps
}

// subnetArguments adds a map to a LAN that is unlikely to be behind NAT. Without one, the hub's host would route its
// replies to direct connections into the tunnel.
func subnetArguments(lan string) string {
	if p, err := netip.ParsePrefix(lan); err == nil && (p.Addr().Is6() || cidr.IsPublic(p.Addr())) {
		return fmt.Sprintf("%v --map %v", p, cidr.MapRange(p))
	}
	return lan
}

// isSearch reports whether connections beside the tunnel are only the attempts of devices that are locked out.
func (e *Bypass) isSearch(b Bypassing) bool {
	isAdopted := b.Cause == NotSteered || b.Cause == DirectPath
	hasOnlyLockouts := len(e.Lockouts) > 0 && e.Paths != nil && e.Paths.Direct == 0
	return isAdopted && (hasOnlyLockouts || e.isTurnedAway())
}

// isTurnedAway reports whether the site has devices on the direct path, and sees none of them get in.
// The evidence may be nil.
func (e *Bypass) isTurnedAway() bool {
	return e != nil && e.Paths != nil && waycount.IsTurnedAway(e.Paths.DirectWhy)
}

// Any reports whether connections pass beside the tunnel. The evidence may be nil.
func (e *Bypass) Any() bool {
	return e != nil && slices.ContainsFunc(e.Found, func(b Bypassing) bool { return !e.isSearch(b) })
}

// mayHaveClients reports whether a client may be connected beside the tunnel. The evidence may be nil.
func (e *Bypass) mayHaveClients() bool {
	hasQuietClient := e != nil && e.HasQuiet && !e.isSearch(Bypassing{Cause: DirectPath})
	return hasQuietClient || e.Any() || e.direct() > 0
}

// direct returns how many devices of the site may get in on an adopted server's direct path. The evidence may be nil.
func (e *Bypass) direct() int {
	if e == nil || e.Paths == nil || e.isTurnedAway() {
		return 0
	}
	return e.Paths.Direct
}

// AddClient adds a client unless it is listed, or enough of them are.
func (b *Bypassing) AddClient(a netip.Addr) {
	if len(b.Clients) <= maxNamed && !slices.Contains(b.Clients, a) {
		b.Clients = append(b.Clients, a)
		slices.SortFunc(b.Clients, netip.Addr.Compare)
	}
}
