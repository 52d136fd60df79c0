package peers

import (
	"cmp"
	"net/netip"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/split"
	"sheaf/engine/status"
	"sheaf/netstack"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// siteSplit is what this gateway's settings for a peer say about split mode.
type siteSplit struct {
	on, off bool
	// ifNeeded is set if the peer gets split mode whenever it reports that it cannot do without.
	ifNeeded  bool
	heartbeat time.Duration
	servers   []netip.AddrPort
}

// configureSplit offers split mode to a peer whose settings turn it on, or would otherwise cut off its clients.
func (p *Peer) configureSplit(cfg *config.Config, table *config.Peer) error {
	on, off := setkeys.SplitMode(cfg.Sites, table.Site)
	// A peer can keep split mode, but cannot bring it to a hub whose settings have never mentioned it.
	isManaged := on || off || cmp.Or(p.siteSplit.Load(), new(siteSplit)).ifNeeded
	// In the slim build, split connections bypass the firewall's forwarding rules, so a peer must not turn them on.
	site := &siteSplit{on: on, off: off, ifNeeded: isManaged && netstack.HasStack}
	for _, t := range [...]*config.Sites{cfg.Sites, table.Site} {
		if t == nil || t.Split == nil {
			continue
		}
		site.heartbeat = cmp.Or(t.Split.Heartbeat.Duration, site.heartbeat)
		if t.Split.Servers != nil {
			// This was validated earlier.
			site.servers, _ = config.SplitServers(&config.Split{Servers: t.Split.Servers})
		}
	}
	p.siteSplit.Store(site)
	p.Settings.WatchNeed(func() {
		go func() { _ = p.offerSplit() }() // After an error, the site reports that split mode was declined.
	})
	return p.offerSplit()
}

// offerSplit brings the offer of split mode into line with the peer's settings and its last report.
func (p *Peer) offerSplit() error {
	p.offerMu.Lock()
	defer p.offerMu.Unlock()
	site := p.siteSplit.Load()
	on := site.on || (site.ifNeeded && p.Settings.NeedsSplit())
	err := p.Split.Request(on, site.heartbeat)
	p.RenewSplit()
	return err
}

// RenewSplit starts a new epoch if this gateway's offer of split mode has changed. If split mode is now
// off, the connections first end in good order, in the background.
func (p *Peer) RenewSplit() {
	if p.Split.UpdateOffer() {
		p.Split.RenewOffer(p.Lanes[tunnel.ClassMessages].Renew)
	}
}

// TrackSent records a packet that goes to the peer in packet mode.
func (p *Peer) TrackSent(now time.Duration, h *ip.Header, onBrokerPort bool) {
	p.PacketMode.Sent(now, h, onBrokerPort, p.hadChance)
}

// hadChance reports whether split mode could have taken a connection that is being opened in packet mode.
func (p *Peer) hadChance(local, remote netip.AddrPort) bool {
	return p.Split.Active() && p.Covers(local, remote) && !p.Settings.Coverage().Unsettled
}

// Covers reports whether split mode would take a connection between two hosts.
func (p *Peer) Covers(local, remote netip.AddrPort) bool {
	servers := cmp.Or(p.siteSplit.Load(), new(siteSplit)).servers
	return p.Adopted.Has(local) ||
		p.Split.Covers(local, remote, split.Site{Servers: servers, HasPorts: p.Settings.Coverage().Clients})
}

// countPacketMode returns how many connections would move to split mode if they were reset.
func (p *Peer) countPacketMode() int {
	if !p.Split.Active() {
		return 0
	}
	return p.PacketMode.Count(p.Clock.Now(), p.Covers)
}

// MarkPacketMode selects those connections for a reset, and returns their number.
func (p *Peer) MarkPacketMode() int {
	if !p.Split.Active() {
		return 0
	}
	return p.PacketMode.Mark(p.Clock.Now(), p.Covers)
}

// SplitStatus returns the state of split mode, or nil if it has never been on for the peer.
func (p *Peer) SplitStatus() *status.Split {
	s := p.Split.Status()
	if s == nil {
		return nil
	}
	if site := p.siteSplit.Load(); site != nil && site.off && !s.Active {
		s.Off = true
		s.Why = "the hub's settings turn it off"
	}
	s.PacketMode = p.countPacketMode()
	s.LongestWindow = p.Split.LongestWindow()
	return s
}
