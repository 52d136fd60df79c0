package trial

import (
	"context"
	"net"
	"net/netip"
	"os"
	"time"

	"sheaf/engine/config/binding"
	"sheaf/engine/host/localnet"
	"sheaf/engine/status"
)

// pingTries is how often a ping is sent.
const pingTries = 3

// A ping is a datagram that changes nothing at a server.
type ping struct {
	request []byte
	// mayBeIgnored is set if a working server need not answer.
	mayBeIgnored bool
}

// pings has the ping of each UDP protocol.
var pings = map[string]ping{
	// An empty confirmable message provokes a reset (RFC 7252 section 4.3).
	"coap": {request: []byte{0x40, 0, 0x73, 0x68}},
	// Many gateways answer a PINGREQ only for a connected client (MQTT-SN 1.2 section 5.4.19).
	"mqttsn": {request: []byte{2, 0x16}, mayBeIgnored: true},
}

// tryUDP pings a server that has not accepted TCP, if its port is that of a UDP protocol. The source may be zero.
func (t *trial) tryUDP(ctx context.Context, timeout time.Duration, source netip.Addr) {
	p, ok := pings[binding.UDPProtocol(t.Bindings, t.Server.Port())]
	if !ok || t.Outcome == status.OutcomeConnected {
		return
	}
	start := time.Now()
	// The source port tells the peer that this is no client.
	err := localnet.FromOwnPort(func(port uint16) error {
		c, err := t.Network.DialUDP(ctx, netip.AddrPortFrom(source, port), t.Server)
		if err != nil {
			return err
		}
		return p.exchange(ctx, c, timeout)
	})
	// The clients' datagrams may come from another address. That one is tried second, because its socket sees no refusal.
	if err == nil && t.Network.SourceFor(t.Server.Addr()).IsValid() {
		err = p.relay(ctx, t.Network, timeout, t.Server)
	}
	switch {
	case err == nil:
		t.Outcome = status.OutcomeConnected
		t.UDP = true
		t.Took = time.Since(start)
		t.Error = ""
	case !os.IsTimeout(err), t.Outcome != status.OutcomeRefused: // The outcome for TCP says as much.
	case p.mayBeIgnored:
		t.Outcome = status.OutcomeInconclusive
		t.UDP = true
	default:
		t.Outcome = status.OutcomeSilent
		t.UDP = true
	}
}

// relay pings a server in the way in which the gateway relays a client's datagrams.
func (p ping) relay(ctx context.Context, network localnet.Network, timeout time.Duration, server netip.AddrPort) error {
	c, err := network.RelayUDP(ctx, server)
	if err != nil {
		return err
	}
	return p.exchange(ctx, c, timeout)
}

// exchange sends the ping until any datagram comes back, and closes the socket.
func (p ping) exchange(ctx context.Context, c net.Conn, timeout time.Duration) (err error) {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	for range pingTries {
		if _, err := c.Write(p.request); err != nil {
			return err
		}
		_ = c.SetReadDeadline(time.Now().Add(timeout / pingTries)) // The read fails too if the socket is closed.
		if _, err = c.Read(make([]byte, 1)); !os.IsTimeout(err) {
			break
		}
	}
	return err
}
