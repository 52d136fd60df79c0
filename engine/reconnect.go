package engine

import (
	"context"
	"slices"
	"time"

	"sheaf/engine/internal/observe/conntrack"
	"sheaf/engine/internal/routing/peers"
	"sheaf/engine/status"
	"sheaf/netstack"
)

const (
	// agreementTimeout is how long a request to reconnect waits for peers that have just been offered
	// split mode, and agreementPoll how often it looks.
	agreementTimeout = 5 * time.Second
	agreementPoll    = 20 * time.Millisecond
)

// reconnect begins to reset the connections that were open before split mode, and those that take a costlier way
// to an adopted server than they might. It acts on the named peer or on all.
func (g *Gateway) reconnect(ctx context.Context, name string) (r status.Reconnection, err error) {
	selected := g.peers.Active()
	if name != "" {
		p, err := g.peers.Find(name)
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
	r.Connections, r.Duration = g.resets.Add(marked)
	r.Direct = g.returnDirect(name)
	return r, nil
}

// returnDirect returns the devices on the direct path to the tunnel, at the named site, or else here and at all sites.
// Its result is nil if none of them has adopted servers.
func (g *Gateway) returnDirect(name string) *status.DirectReturn {
	var r status.DirectReturn
	for _, p := range g.peers.Sorted() {
		if name == "" || p.Name == name {
			p.RequestReconnect(&r)
		}
	}
	own := g.steering.site()
	if name == "" && len(own.Status()) > 0 {
		devices, _ := own.Direct()
		r.Devices += devices
		own.Reconnect()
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
func (g *Gateway) resetOne(p *peers.Peer) bool {
	if !p.Split.Active() {
		return false
	}
	c, ok := p.PacketMode.Take(g.clock.Now())
	if !ok {
		return false
	}
	g.log.Debug("resetting a connection in packet mode", "peer", p.Name, "local", c.Local, "remote", c.Remote)
	isLeg := g.steering != nil && g.steering.packets.Take(c.Remote, c.Local, netstack.AppendReset(nil, c.Remote, c.Local, c.LocalExpects))
	if isLeg { // The relay passes the reset on to the client.
		g.outbound.route(fromDetour, netstack.AppendReset(nil, c.Local, c.Remote, c.RemoteExpects))
	} else {
		g.resetConnection(c)
	}
	return true
}

// resetConnection resets a host's connection at both its ends. An end that expects another sequence number answers
// with an ACK (RFC 5961 section 3.2), and the other end then resets it.
func (g *Gateway) resetConnection(c conntrack.Conn) {
	from := fromHost
	if g.local.hasGuests() && g.local.guests.Spoofed(c.Local.Addr()) {
		from = fromGuests
	}
	g.outbound.route(from, netstack.AppendReset(nil, c.Local, c.Remote, c.RemoteExpects))
	_ = g.local.write([][]byte{netstack.AppendReset(nil, c.Remote, c.Local, c.LocalExpects)}) // The port fails only when it is closed.
}
