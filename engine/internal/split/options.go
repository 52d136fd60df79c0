package split

import (
	"net/netip"
	"time"

	"sheaf/internal/split/hold"
)

// Options are the settings of split mode that can change while the gateway runs.
type Options struct {
	Policy    *hold.Policy
	Heartbeat time.Duration
	// FollowClients replaces the heartbeats by a probe at each ping while all clients ping rarely.
	FollowClients bool
	// Servers lists the servers whose clients are split. If it is empty, Config.Ports does.
	Servers []netip.AddrPort
}

// Configure sets the options, or turns split mode off if they are nil. Open connections follow the new
// policy. It reports whether the peers need a new offer. Calls must not overlap with each
// other or with Close.
func (x *Proxy) Configure(o *Options) (renew bool, err error) {
	old := x.options.Load()
	if o == nil {
		return x.enabled.Swap(false), nil
	}
	x.options.Store(o)
	if old == nil {
		if err := x.openHostSide(); err != nil {
			x.options.Store(nil)
			return false, err
		}
		close(x.started)
	}
	return !x.enabled.Swap(true) || old.Heartbeat != o.Heartbeat, nil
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

// Enabled reports whether split mode is on. The peer may be nil.
func (p *Peer) Enabled() bool { return p != nil && p.proxy.enabled.Load() }

func (x *Proxy) policy() *hold.Policy { return x.options.Load().Policy }
