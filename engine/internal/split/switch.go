package split

import (
	"sync/atomic"
	"time"
)

// A peerSwitch records whether split mode is on for one peer. The methods in this file that only report
// may be called on a nil Peer.
type peerSwitch struct {
	requested, wasOn atomic.Bool
	// heartbeat is the one that is offered, or zero if there is no offer.
	heartbeat atomic.Int64
	// siteHeartbeat is the one in this gateway's settings for the peer, or zero.
	siteHeartbeat atomic.Int64
}

// Request turns split mode on for this peer alone, or withdraws that. The heartbeat is the one in the
// peer's settings, or zero.
func (p *Peer) Request(on bool, heartbeat time.Duration) (err error) {
	p.on.siteHeartbeat.Store(int64(heartbeat))
	if on {
		err = p.proxy.ensureStarted()
	}
	p.on.requested.Store(on && err == nil)
	return err
}

// UpdateOffer reports whether this end's offer has changed since the last call. Only a new epoch can
// make it.
func (p *Peer) UpdateOffer() (changed bool) {
	var heartbeat time.Duration
	if p.Enabled() {
		p.on.wasOn.Store(true)
		heartbeat = p.ownHeartbeat()
	}
	return p.on.heartbeat.Swap(int64(heartbeat)) != int64(heartbeat)
}

// ownHeartbeat returns the heartbeat that this end offers. The shorter of the two offers applies, so a
// mere default must not undercut the heartbeat that this gateway has sent to the peer as a setting.
func (p *Peer) ownHeartbeat() time.Duration {
	o := p.proxy.options.Load()
	if isDefault := o.FollowClients; isDefault {
		return max(o.Heartbeat, time.Duration(p.on.siteHeartbeat.Load()))
	}
	return o.Heartbeat
}

// Enabled reports whether this end offers split mode to the peer.
func (p *Peer) Enabled() bool { return p != nil && (p.proxy.enabled.Load() || p.on.requested.Load()) }

// WasEnabled reports whether it ever has.
func (p *Peer) WasEnabled() bool { return p.Enabled() || p != nil && p.on.wasOn.Load() }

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
