package adopted

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"time"

	"sheaf/engine/adoption/pathrace"
	"sheaf/engine/host/hostconns"
	"sheaf/engine/host/localnet"
	"sheaf/engine/split/hosttcp"
	"sheaf/netstack"
	"sheaf/netstack/tun"
)

// directKeepalive replaces a device's own TCP keepalives, which end in the gateway. It keeps a NAT mapping open,
// and lets the connection survive a link outage of 15 minutes.
var directKeepalive = net.KeepAliveConfig{Enable: true, Idle: 2 * time.Minute, Interval: time.Minute, Count: 15}

// A DirectPort is a port whose host lets the gateway itself connect to a steered server.
type DirectPort interface {
	DialDirect(ctx context.Context, server netip.AddrPort) (net.Conn, error)
}

// Direct opens the legs on the direct path, from an address of the site's host.
type Direct struct {
	Port DirectPort
	// TUN is nil unless the port is a TUN interface, whose host may have another route for each client.
	TUN *tun.Interface
	// Hosts accounts for the memory of the sockets.
	Hosts *hosttcp.Terminator
}

// Dial implements [pathrace.Dialer].
func (d Direct) Dial(ctx context.Context, client, server netip.AddrPort) (pathrace.Leg, error) {
	c, err := d.connect(ctx, client, server)
	if err != nil {
		return nil, err
	}
	if tcp, ok := c.(localnet.TCPConn); ok {
		_ = tcp.SetKeepAliveConfig(directKeepalive) // It fails only if the connection has ended.
	}
	stream := d.Hosts.Sockets().Stream(netstack.NewSocket(c))
	return tcpLeg{tcpConn: stream.(tcpConn)}, nil
}

func (d Direct) connect(ctx context.Context, client, server netip.AddrPort) (net.Conn, error) {
	if d.TUN == nil {
		return d.Port.DialDirect(ctx, server)
	}
	// The host routes a packet before NAT changes its source address. A container's packets are masqueraded,
	// so the route is looked up for the original address.
	return d.TUN.DialDirectFor(ctx, cmp.Or(hostconns.Origin(client, server), client), server)
}
