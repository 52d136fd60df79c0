package report

import (
	"cmp"
	"net/netip"
	"slices"

	"sheaf/engine/health"
	"sheaf/engine/observe/logins"
	"sheaf/engine/routing/peers"
	"sheaf/engine/status"
	"sheaf/engine/status/waycount"
	"sheaf/engine/ways"
	"sheaf/internal/base/advice"
)

// countWays counts the devices of a site that is up on each way to its adopted servers, given the report on its clients.
func countWays(p *peers.Peer, clients logins.Report) []status.WayCount {
	if len(p.Adopted.Servers()) == 0 {
		return nil
	}
	all := p.Adopted.Ways()
	lacksCertificate := func(c *logins.Client) bool {
		return !c.Result.Failed() && p.Adopted.Has(c.Server) && !p.Adopted.StandsIn(c.Server)
	}
	for _, c := range clients.Devices(lacksCertificate) {
		all = append(all, wayWithoutCertificate(p, c))
	}
	if paths := p.Paths(); paths != nil && paths.Direct > 0 {
		// The reason is summed over sites and labels a metric, so only the verdicts name the addresses.
		remedy := cmp.Or(waycount.Remedy(paths.DirectWhy), "remove the cause if it lasts")
		cure := advice.Textf(`%s; the devices return by themselves, or at once after "%s"`,
			remedy, advice.Here("sheaf set --reconnect"))
		all = append(all, status.WayCount{
			Way: status.WayDirect, Devices: paths.Direct, Why: waycount.Clause(paths.DirectWhy),
			Cure: cure.Words, Commands: advice.ToStatus[status.Command](cure.Commands),
		})
	}
	return waycount.Sum(all)
}

// wayWithoutCertificate counts a client of an adopted server for which the hub has no certificate.
func wayWithoutCertificate(p *peers.Peer, c *logins.Client) status.WayCount {
	switch {
	case c.Transport != logins.TLS:
		return status.WayCount{Way: status.WayWithoutTLS, Devices: c.Programs()}
	case p.Adopted.Decrypts(c.Server):
		return status.WayCount{
			Way:        status.WayAtHub,
			Devices:    c.Programs(),
			IsIntended: true,
			Why:        "a [[tls]] table serves the broker",
		}
	}
	return status.WayCount{
		Way: status.WayEncrypted, Devices: c.Programs(), IsIntended: true, Why: "the hub has no certificate for the broker",
		Cure: "adopt the server again with --certificate and --key",
	}
}

// lockouts returns the devices for which no way works, as a hub or a site knows them. The evidence may be nil.
func lockouts(p *peers.Peer, scanned *health.Bypass) (all []health.Lockout) {
	if scanned != nil {
		all = slices.Clone(scanned.Lockouts)
	}
	for server, list := range p.Adopted.Lockouts() {
		for _, l := range list {
			all = append(all, health.Lockout{
				Server:        server,
				Client:        l.Client,
				IsInHandshake: l.Failure == ways.NoHandshake,
			})
		}
	}
	slices.SortFunc(all, func(a, b health.Lockout) int {
		return cmp.Or(netip.AddrPort.Compare(a.Server, b.Server), a.Client.Compare(b.Client))
	})
	return all
}
