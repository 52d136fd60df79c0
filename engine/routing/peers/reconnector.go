package peers

import (
	"context"
	"slices"
	"time"

	"sheaf/engine/split/conntrack"
	"sheaf/engine/status"
)

const (
	// agreementTimeout is how long a request to reconnect waits for peers that have just been offered
	// split mode, and agreementPoll how often it looks.
	agreementTimeout = 5 * time.Second
	agreementPoll    = 20 * time.Millisecond
)

// Steering is the part of a site that has connections of its own to adopted servers.
type Steering interface {
	// ReturnDirect returns the devices on the direct path to the tunnel. It reports false without adopted servers.
	ReturnDirect() (devices int, ok bool)
	// ResetLeg resets a connection if the site itself has opened it, and reports whether it has.
	ResetLeg(conntrack.Conn) bool
}

// A Reconnector resets connections on request, so that their clients come back on a cheaper way.
type Reconnector struct {
	peers    *Set
	steering Steering
	reset    func(conntrack.Conn)
	resets   *conntrack.Pacer[*Peer]
}

// NewReconnector returns a reconnector that calls reset for a host's connections. Only a site has a steering.
func NewReconnector(peers *Set, steering Steering, reset func(conntrack.Conn)) *Reconnector {
	c := &Reconnector{peers: peers, steering: steering, reset: reset}
	c.resets = conntrack.NewPacer(c.resetOne)
	return c
}

// Run paces the resets until ctx ends.
func (c *Reconnector) Run(ctx context.Context) { c.resets.Run(ctx) }

// Reconnect begins to reset the connections that were open before split mode, and those that take a costlier way
// to an adopted server than they might. It acts on the named peer or on all.
func (c *Reconnector) Reconnect(ctx context.Context, name string) (r status.Reconnection, err error) {
	selected := c.peers.Active()
	if name != "" {
		p, err := c.peers.Find(name)
		if err != nil {
			return r, err
		}
		selected = []*Peer{p}
	}

	awaitAgreement(ctx, selected)

	marked := map[*Peer]int{}
	for _, p := range selected {
		r.Detours += p.Adopted.Reconnect()
		if n := p.MarkPacketMode(); n > 0 {
			marked[p] = n
		}
	}

	r.Connections, r.Duration = c.resets.Add(marked)
	r.Direct = c.returnDirect(name)
	return r, nil
}

// returnDirect returns the devices on the direct path to the tunnel, at the named site, or else here and at all sites.
// Its result is nil if none of them has adopted servers.
func (c *Reconnector) returnDirect(name string) *status.DirectReturn {
	var r status.DirectReturn
	for _, p := range c.peers.Sorted() {
		if name == "" || p.Name == name {
			p.RequestReconnect(&r)
		}
	}

	if name == "" && c.steering != nil {
		if devices, ok := c.steering.ReturnDirect(); ok {
			r.Devices += devices
			return &r
		}
	}
	if r == (status.DirectReturn{}) {
		return nil
	}
	return &r
}

// awaitAgreement waits until each connected peer has accepted or declined split mode.
func awaitAgreement(ctx context.Context, all []*Peer) {
	ctx, cancel := context.WithTimeout(ctx, agreementTimeout)
	defer cancel()

	undecided := func(p *Peer) bool { return p.Split.Undecided() && p.Tunnel.Status().Connected }
	for tick := time.Tick(agreementPoll); slices.ContainsFunc(all, undecided); {
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
	}
}

// resetOne resets a marked connection of a peer, and reports false if there is none.
func (c *Reconnector) resetOne(p *Peer) bool {
	if !p.Split.Active() {
		return false
	}
	conn, ok := p.PacketMode.Take(p.Clock.Now())
	if !ok {
		return false
	}

	c.peers.log.Debug("resetting a connection in packet mode",
		"peer", p.Name, "local", conn.Local, "remote", conn.Remote)
	if c.steering == nil || !c.steering.ResetLeg(conn) {
		c.reset(conn)
	}
	return true
}
