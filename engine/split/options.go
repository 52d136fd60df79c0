package split

import (
	"net/netip"
	"time"

	"sheaf/engine/split/conncore"
	"sheaf/engine/split/hold"
)

// Options are the settings of split mode that can change while the gateway runs.
type Options struct {
	Policy    *hold.Policy
	Heartbeat time.Duration
	// FollowClients turns off the heartbeats while all clients ping rarely. Each of their pings then triggers a probe
	// of the peer instead. It is set unless the configuration specifies a heartbeat.
	FollowClients bool
	// Servers lists the servers whose clients are split. If it is empty, Ports selects the servers.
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
		err = x.hosts.Start()
	}
	x.enabled.Store(!o.OnRequest && err == nil)
	return err
}

func (x *Proxy) policy() *hold.Policy { return x.options.Load().Policy }

func (x *Proxy) settings() conncore.Settings {
	o := x.options.Load()
	return conncore.Settings{Policy: o.Policy, FollowClients: o.FollowClients}
}
