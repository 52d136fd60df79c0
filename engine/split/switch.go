package split

import (
	"sync/atomic"
	"time"
)

// A peerSwitch records whether split mode is on for one peer.
// The methods Enabled, WasEnabled, Active and Undecided may be called on a nil Peer.
type peerSwitch struct {
	requested, wasOn atomic.Bool
	// heartbeat is the interval that this end offers, or zero if it makes no offer.
	heartbeat atomic.Int64
	// siteHeartbeat is the interval in the site settings that this gateway sends to the peer, or zero.
	siteHeartbeat atomic.Int64
}

// Request turns split mode on for this peer alone, or withdraws that request.
// The heartbeat is the interval in the peer's site settings, or zero.
func (p *Peer) Request(on bool, heartbeat time.Duration) (err error) {
	p.on.siteHeartbeat.Store(int64(heartbeat))
	if on {
		err = p.proxy.hosts.Start()
	}
	p.on.requested.Store(on && err == nil)
	return err
}

// UpdateOffer reports whether this end's offer has changed since the last call.
// A changed offer can be sent only at the start of a new epoch.
func (p *Peer) UpdateOffer() (changed bool) {
	var heartbeat time.Duration
	if p.Enabled() {
		p.on.wasOn.Store(true)
		heartbeat = p.ownHeartbeat()
	}
	return p.on.heartbeat.Swap(int64(heartbeat)) != int64(heartbeat)
}

// ownHeartbeat returns the heartbeat interval that this end offers. The shorter of the two offers applies. This end's
// default is therefore raised to the interval in the peer's site settings, which it would otherwise override.
func (p *Peer) ownHeartbeat() time.Duration {
	o := p.proxy.options.Load()
	if isDefault := o.FollowClients; isDefault {
		return max(o.Heartbeat, time.Duration(p.on.siteHeartbeat.Load()))
	}
	return o.Heartbeat
}

// Enabled reports whether this end offers split mode to the peer.
func (p *Peer) Enabled() bool { return p != nil && (p.proxy.enabled.Load() || p.on.requested.Load()) }

// WasEnabled reports whether this end has ever offered split mode to the peer.
func (p *Peer) WasEnabled() bool { return p.Enabled() || (p != nil && p.on.wasOn.Load()) }

// Active reports whether both ends have agreed on split mode.
func (p *Peer) Active() bool {
	if !p.Enabled() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.link.Agreed
}

// Undecided reports whether the peer has yet to answer this end's offer.
func (p *Peer) Undecided() bool {
	if !p.Enabled() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.link.Agreed && p.declined == ""
}
