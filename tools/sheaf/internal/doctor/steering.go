package doctor

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine/host/hostnet"
	"sheaf/engine/status"
	"sheaf/engine/status/waycount"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/cidr"
	"sheaf/netstack/tun"
	"sheaf/tools/sheaf/internal/firewall"
	"sheaf/tools/sheaf/internal/view"
)

// checkSteering reports which path a site's connections to each adopted server take.
func (d *doctor) checkSteering(ctx context.Context) {
	if len(d.running.Steering) == 0 {
		return
	}
	rules := d.host.firewall().Read(ctx)
	if err := rules.Unread(firewall.Forward); err != nil && d.cfg.TUN != nil {
		d.caution(subjectAdoption, d.unreadFix(rules, firewall.Forward),
			"the firewall may block the devices, and cannot be read: %v", err)
	}
	for i := range d.running.Steering {
		s := &d.running.Steering[i]
		text := view.DescribeSteering(d.running, s)
		followsOutage := !s.Tunnel && !s.Problem && isTunnelDown(d.running)
		isOnlyBypassed := !s.Tunnel || (s.Direct > 0 && !s.Problem)
		followsServer := isOnlyBypassed && isReportedDown(d.running, s.Server)
		cure := waycount.Remedy(s.DirectWhy)
		switch blocked := d.blockedSubnet(rules, s); {
		case blocked == nil && (followsOutage || followsServer):
			d.skip(subjectAdoption, "%s", text) // The cause has a finding of its own.
		case s.Problem && s.Overridden:
			d.warn(subjectAdoption, d.ruleOrderFix(ctx, s.Server.Addr()), "%s", text)
		case s.Problem && s.Tunnel && !s.Return.IsZero(): // The gateway has given a subnet back.
			d.warn(subjectAdoption, fixf("run this, and the firewall commands that it prints: %s",
				command("join --refresh")).then("set --reconnect"), "%s", text)
		case s.Problem:
			d.warn(subjectAdoption, fixf("remove the cause, or run on the hub: %s",
				onHub(fmt.Sprint("set --site NAME adopt-=HOST:", s.Server.Port()))), "%s", text)
		case blocked != nil: // The gateway cannot read every kind of firewall.
			d.fail(subjectAdoption,
				fixf("run this, and the firewall commands that it prints: %s", command("join --refresh")),
				"devices cannot reach %v: %v", s.Server, blocked)
		case !s.Tunnel && len(s.From) > 0:
			d.warn(subjectAdoption, plain("they return by themselves once the tunnel is stable"), "%s", text)
		case cure != "":
			d.warn(subjectAdoption, fixf("%s; then run on the hub: %s", advice.Plain(cure), onHub("set --reconnect")),
				"%s", text)
		case s.Direct > 0:
			d.warn(subjectAdoption, fixf(
				"they return by themselves once the tunnel has worked for some minutes, or at once with: %s",
				command("set --reconnect")), "%s", text)
		default:
			d.ok(subjectAdoption, "%s", text)
		}
		if s.NeedsTLS {
			d.ok(subjectAdoption, "%v has a private address, so connections without TLS have no direct path; to keep it %s",
				s.Server, cidr.PrivateAPN)
		}
	}
	d.checkMarkRules()
}

// blockedSubnet returns why the firewall drops the connections from one of the steered subnets, or nil.
func (d *doctor) blockedSubnet(rules *firewall.Ruleset, s *status.Steering) error {
	for _, lan := range d.steeredLANs(s) {
		if err := rules.DropsForwarded(d.outsideNetwork(), d.tunnelInterface(), lan, s.Server); err != nil {
			return err
		}
	}
	return nil
}

func (d *doctor) steeredLANs(s *status.Steering) []netip.Prefix {
	if d.cfg.TUN == nil { // The file has changed since the gateway started.
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.From), func(p netip.Prefix) bool {
		return d.isGatewayAddress(p) || d.isContainerNetwork(p) || d.hasOnlyGuests(p)
	})
}

// hasOnlyGuests reports whether a prefix lies in the running gateway's guest networks, whose packets pass no firewall.
func (d *doctor) hasOnlyGuests(p netip.Prefix) bool {
	return d.running.Guests != nil && cidr.AnyCovers(d.running.Guests.Networks, p)
}

// isContainerNetwork reports whether a prefix is that of the host's own containers. It may well have no client, and the
// gateway gives it back if the firewall drops the packets of one.
func (d *doctor) isContainerNetwork(p netip.Prefix) bool {
	return d.net != nil && slices.ContainsFunc(d.net.Within(p), func(r hostnet.Entry) bool {
		return r.Prefix == p && tun.IsContainerBridge(r.Interface)
	})
}
