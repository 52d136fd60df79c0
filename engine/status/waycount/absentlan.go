package waycount

import (
	"net/netip"
	"strings"

	"sheaf/internal/base/advice"
	"sheaf/internal/base/cidr"
)

// These parts of a site's reason must not change, because a hub gets only the text.
const (
	absentBegins    = "the site has no address or route in "
	successorBegins = ", and its network "
	successorEnds   = " is unknown to the hub"
)

// An AbsentLAN is a subnet that the hub has for a site, but to which the site's host does not lead. That is the reason
// for the direct path after a provider has delegated a new prefix.
type AbsentLAN struct {
	Subnet netip.Prefix
	// Successor is the site's only network that may have replaced the subnet, or zero.
	Successor netip.Prefix
}

// Reason returns the words in which a site reports the LAN.
func (a AbsentLAN) Reason() string {
	if !a.Successor.IsValid() {
		return absentBegins + a.Subnet.String()
	}
	return absentBegins + a.Subnet.String() + successorBegins + a.Successor.String() + successorEnds
}

// FindAbsentLAN returns the LAN that an untrusted site's text reports, if there is one.
func FindAbsentLAN(text string) (a AbsentLAN, ok bool) {
	_, rest, _ := strings.Cut(text, absentBegins)
	end := strings.IndexAny(rest+" ", " ,")
	a.Subnet = parseSubnet(rest[:end])
	if !a.Subnet.IsValid() {
		return AbsentLAN{}, false
	}

	rest, hasBegun := strings.CutPrefix(rest[end:], successorBegins)
	successor, _, hasEnded := strings.Cut(rest, successorEnds)
	if hasBegun && hasEnded {
		a.Successor = parseSubnet(successor)
	}
	return a, true
}

// parseSubnet returns zero unless a text is a prefix without host bits.
func parseSubnet(text string) netip.Prefix {
	p, err := netip.ParsePrefix(text)
	if err != nil || p != p.Masked() {
		return netip.Prefix{}
	}
	return p
}

// Fix says how the hub gives a site its present LAN.
func (a AbsentLAN) Fix(site string) advice.Text {
	if !a.Successor.IsValid() {
		return advice.Textf(`if the prefix of the site's LAN has changed, run "%s" on the site, which prints the commands`,
			advice.On(site, "sudo sheaf doctor"))
	}
	within := cidr.MapRange(a.Successor)
	return advice.Textf("if the prefix of the site's LAN has changed, replace it (%s): %s && %s", cidr.MapCaution,
		advice.Here("sudo sheaf peer remove-subnet", site, a.Subnet.String()),
		advice.Here("sudo sheaf peer add-subnet", site, a.Successor.String(), "--map", within.String()))
}
