package doctor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/base/linksize"
	"sheaf/tunnel"
)

// These are the smallest path MTUs that the transports need. Each adds the IP header and the transport's own.
const (
	quicMTU  = 20 + 8 + linksize.UDPPayload
	quicMTU6 = 40 + 8 + linksize.UDPPayload
	tcpMTU   = 40 + 20 + linksize.TCPSegment
)

// quicPacketSize is QUIC's smallest path MTU as it appears in a fix.
var quicPacketSize = fmt.Sprintf("%d bytes (%d over IPv6)", quicMTU, quicMTU6)

// These are the TCP segment sizes of the tunnel, and of a packet that fits every path (RFC 9293).
const (
	fullSegment  = linksize.TCPSegment
	smallSegment = 536
)

// probeTimeout limits the connection attempt of a probe. It allows one retransmission.
const probeTimeout = 3 * time.Second

// A pathNetwork is the part of [tunnel.HostNetwork] that tests a path.
type pathNetwork interface {
	PathMTU(to net.Addr) int
	DialTCP(ctx context.Context, address string, mss int) (tunnel.TCPConn, error)
}

// fixForOutage is like fixForCause. If the cause is unknown, it first tests whether the path
// drops large packets, which looks like a firewall to the tunnel.
func (d *doctor) fixForOutage(ctx context.Context, endpoint string, why status.Cause) remedy {
	if fix := d.fixForPortal(ctx, endpoint, why); !fix.IsEmpty() {
		return fix
	}
	if why == "" && endpoint != "" {
		if evidence := d.narrowPath(ctx, endpoint); evidence != "" {
			return fixf("raise the path MTU to at least %s for QUIC or %d for TCP; %s",
				quicPacketSize, tcpMTU, evidence)
		}
	}
	return d.fixForCause(endpoint, why)
}

// narrowPath returns the evidence that the path MTU to an endpoint is too small, or "".
func (d *doctor) narrowPath(ctx context.Context, endpoint string) string {
	if !d.hasTCP() { // Only TCP adapts to a small MTU that the kernel knows about.
		if to, err := net.ResolveUDPAddr("udp", endpoint); err == nil {
			if mtu := d.host.links.PathMTU(to); mtu > 0 && mtu < quicMTU {
				return fmt.Sprintf("it is %d on the way to %s", mtu, endpoint)
			}
		}
	}
	if connected, answered := d.probe(ctx, endpoint, fullSegment); !connected || answered {
		return ""
	}
	if _, answered := d.probe(ctx, endpoint, smallSegment); !answered {
		return ""
	}
	return endpoint + " answers small packets but not large ones, so the port is open"
}

// probe sends a ClientHello in segments of the given size, and reports whether the server reacts
// in any way. The post-quantum key share makes the ClientHello longer than a full segment.
func (d *doctor) probe(ctx context.Context, endpoint string, segment int) (connected, answered bool) {
	dialing, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	began := time.Now()
	c, err := d.host.links.DialTCP(dialing, endpoint, segment)
	if err != nil {
		return false, false
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(probeTimeout + 10*time.Since(began)))
	err = tls.Client(c, &tls.Config{
		ServerName: "sheaf.invalid", RootCAs: x509.NewCertPool(), CurvePreferences: []tls.CurveID{tls.X25519MLKEM768},
	}).HandshakeContext(ctx)
	return true, ctx.Err() == nil && !errors.Is(err, os.ErrDeadlineExceeded)
}
