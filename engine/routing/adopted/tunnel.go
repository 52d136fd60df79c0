package adopted

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"sheaf/engine/adoption/packetleg"
	"sheaf/engine/adoption/pathrace"
	"sheaf/engine/split"
	"sheaf/engine/split/hosttcp"
	"sheaf/engine/tlsterm"
	"sheaf/netstack"
	"sheaf/tunnel"
)

// A Tunnel opens the legs through the hub in use. It is safe for concurrent use.
type Tunnel struct {
	Hubs *Hubs
	// Keyless lists the servers whose TLS the site can terminate, with handshakes that the hub signs.
	Keyless *tlsterm.KeylessServers
	// Packets opens the legs in packet mode.
	Packets *packetleg.Dialer
}

// Dial connects a client to a server through the hub in use. It uses split mode if possible, and packet mode otherwise.
func (t Tunnel) Dial(ctx context.Context, client, server netip.AddrPort, isOptimistic bool) (pathrace.Leg, error) {
	hub := t.Hubs.InUse()
	if hub == nil || hub.Lanes[tunnel.ClassMessages].WakeIfDown() {
		return nil, netstack.ErrNoAnswer
	}
	leg, err := hub.Split.Dial(ctx, client, server, isOptimistic)
	if signed := t.Keyless.Find(server); signed != nil && err == nil {
		return keylessLeg{Conn: signed.NewConn(leg, client)}, nil
	}
	if !errors.Is(err, split.ErrPacketMode) {
		return streamLeg{Leg: leg}, err
	}
	stream, err := hosttcp.AsStream(t.Packets.Dial(ctx, client, server))
	if err != nil {
		return nil, err
	}
	return tcpLeg{tcpConn: stream}, nil
}

// SearchHub implements [pathrace.Tunnel].
func (t Tunnel) SearchHub() {
	if hub := t.Hubs.InUse(); hub != nil {
		hub.Tunnel.Search()
	}
}

// DiscardUnsent drops the bytes of a client's reset connections to a server that are still waiting for any hub.
// Those bytes can be in the streams, in the lane's queue, and in the frames of the current epoch.
// The queue and the frames are dropped as a whole, so the other connections retransmit the data that they had there.
func (t Tunnel) DiscardUnsent(client netip.Addr, server netip.AddrPort) {
	for _, hub := range t.Hubs.all() {
		hub.Split.DiscardReset(client, server)
		hub.Lanes[tunnel.ClassMessages].DiscardUnsent()
	}
}

// UploadPause implements [pathrace.Tunnel].
func (t Tunnel) UploadPause(client netip.Addr, server netip.AddrPort) (time.Duration, bool) {
	for _, hub := range t.Hubs.all() {
		if pause, hasUpload := hub.Split.UploadPause(client, server); hasUpload {
			return pause, true
		}
	}
	return 0, false
}

// Prompt implements [steer.Tunnel].
func (t Tunnel) Prompt(client, server netip.AddrPort) { t.Packets.Prompt(client, server) }
