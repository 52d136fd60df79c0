package engine

import (
	"context"
	"slices"
	"time"

	"sheaf/engine/routing/peers"
	"sheaf/engine/split/conntrack"
	"sheaf/engine/status"
	"sheaf/netstack"
)

const (
	// agreementTimeout is how long a request to reconnect waits for peers that have just been offered
	// split mode, and agreementPoll how often it looks.
	agreementTimeout = 5 * time.Second
	agreementPoll    = 20 * time.Millisecond
)

// A reconnector resets connections on request, so that their clients come back on a cheaper way.
type reconnector struct {
	path   *packetPath
	site   *siteRole // site may be nil.
	resets *conntrack.Pacer[*peers.Peer]
}

func newReconnector(path *packetPath, site *siteRole) *reconnector {
	c := &reconnector{path: path, site: site}
	c.resets = conntrack.NewPacer(c.resetOne)
	return c
}

// reconnect begins to reset the connections that were open before split mode, and those that take a costlier way
// to an adopted server than they might. It acts on the named peer or on all.
func (c *reconnector) reconnect(ctx context.Context, name string) (r status.Reconnection, err error) {
	selected := c.path.peers.Active()
	if name != "" {
		p, err := c.path.peers.Find(name)
		if err != nil {
			return r, err
		}
		selected = []*peers.Peer{p}
	}

	awaitAgreement(ctx, selected)

	marked := map[*peers.Peer]int{}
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
func (c *reconnector) returnDirect(name string) *status.DirectReturn {
	var r status.DirectReturn
	for _, p := range c.path.peers.Sorted() {
		if name == "" || p.Name == name {
			p.RequestReconnect(&r)
		}
	}

	steersHere := name == "" && c.site != nil && len(c.site.steering.Status()) > 0
	if steersHere {
		devices, _ := c.site.steering.Direct()
		r.Devices += devices
		c.site.Reconnect()
	} else if r == (status.DirectReturn{}) {
		return nil
	}
	return &r
}

// awaitAgreement waits until each connected peer has accepted or declined split mode.
func awaitAgreement(ctx context.Context, all []*peers.Peer) {
	ctx, cancel := context.WithTimeout(ctx, agreementTimeout)
	defer cancel()

	undecided := func(p *peers.Peer) bool { return p.Split.Undecided() && p.Tunnel.Status().Connected }
	for tick := time.Tick(agreementPoll); slices.ContainsFunc(all, undecided); {
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
	}
}

// resetOne resets a marked connection of a peer, and reports false if there is none.
func (c *reconnector) resetOne(p *peers.Peer) bool {
	if !p.Split.Active() {
		return false
	}
	conn, ok := p.PacketMode.Take(c.path.clock.Now())
	if !ok {
		return false
	}

	c.path.log.Debug("resetting a connection in packet mode",
		"peer", p.Name, "local", conn.Local, "remote", conn.Remote)
	isLeg := c.site != nil && c.site.steering.packets.Take(conn.Remote, conn.Local,
		netstack.AppendReset(nil, conn.Remote, conn.Local, conn.LocalExpects))
	if isLeg { // The relay passes the reset on to the client.
		c.path.outbound.route(fromDetour, netstack.AppendReset(nil, conn.Local, conn.Remote, conn.RemoteExpects))
	} else {
		c.path.resetConnection(conn)
	}
	return true
}
