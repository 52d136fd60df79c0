package split

import (
	"net/netip"
	"time"

	"sheaf/internal/core/split/conncore"
	"sheaf/internal/core/split/hold"
)

// Options are the settings of split mode that can change while the gateway runs.
type Options struct {
	Policy    *hold.Policy
	Heartbeat time.Duration
	// FollowClients replaces the heartbeats by a probe at each ping while all clients ping rarely. It is
	// set unless the configuration has a heartbeat.
	FollowClients bool
	// Servers lists the servers whose clients are split. If it is empty, Ports does.
	Servers []netip.AddrPort
	Ports   Ports
	// OnRequest limits split mode to the peers for which [Peer.Request] has asked for it.
	OnRequest bool
}

// Configure sets the options. Open connections follow the new policy. Afterwards, [Peer.UpdateOffer]
// says which peers need a new offer.
func (x *Proxy) Configure(o *Options) (err error) {
	x.options.Store(o)
	if !o.OnRequest {
		err = x.ensureStarted()
	}
	x.enabled.Store(!o.OnRequest && err == nil)
	return err
}

// ensureStarted opens the hosts' side when split mode is first on.
func (x *Proxy) ensureStarted() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.HasStarted() || x.ctx.Err() != nil {
		return x.ctx.Err()
	}
	if err := x.openHostSide(); err != nil {
		return err
	}
	close(x.started)
	return nil
}

// Started returns a channel that is closed once split mode has been on. Only then is the proxy a port.
func (x *Proxy) Started() <-chan struct{} { return x.started }

// HasStarted reports whether split mode has ever been on. The proxy may be nil.
func (x *Proxy) HasStarted() bool {
	if x == nil {
		return false
	}
	select {
	case <-x.started:
		return true
	default:
		return false
	}
}

func (x *Proxy) policy() *hold.Policy { return x.options.Load().Policy }

func (x *Proxy) settings() conncore.Settings {
	o := x.options.Load()
	return conncore.Settings{Policy: o.Policy, FollowClients: o.FollowClients}
}
