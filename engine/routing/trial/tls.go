package trial

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"time"

	"sheaf/engine/host/localnet"
	"sheaf/engine/split/hosttcp"
	"sheaf/engine/status"
	"sheaf/netstack"
	"sheaf/netstack/tlsproxy"
)

const (
	// handshakeTimeout outlasts one retransmission of a SYN. The handshake does not leave this host.
	handshakeTimeout = 3 * time.Second
	// lateCloseTime is how long a proxy gets to close a connection whose source it checks only after the handshake.
	lateCloseTime = 200 * time.Millisecond
	// closeTimeout is how long a server gets to close a connection after the end of TLS.
	closeTimeout = time.Second
)

// Handshake tests whether a TLS server on this host serves a client in a peer's subnets. It connects as the hub's relay
// does with device_addresses, so the host's routes, its firewall and the server all see the client's address. If the
// client is zero, it connects from the host's own address.
func Handshake(
	ctx context.Context, g Gateway, client netip.Addr, server netip.AddrPort, serverName string,
) (status.Trial, error) {
	switch {
	case !netstack.HasStack || !g.HasTUN:
		return status.Trial{}, errors.New("the test needs the full build in TUN mode")
	case !g.Router.IsOwn(server.Addr()):
		return status.Trial{}, fmt.Errorf("%v is not an address of this host", server.Addr())
	case client.IsValid() && g.Router.PeerRoute(client) == nil:
		return status.Trial{}, fmt.Errorf("%v is not in the subnets of a peer", client)
	}
	t := trial{Server: server}
	if client.IsValid() {
		t.From = []netip.Addr{client}
		if err := g.Hosts.Start(); err != nil {
			return status.Trial{}, err
		}
	}
	t.dial(ctx, handshakeTimeout, func(ctx context.Context) error {
		c, err := dialFrom(ctx, g.Hosts, client, server)
		if err != nil {
			return err
		}
		return shakeHands(ctx, c, serverName)
	})
	return t.Trial, nil
}

func dialFrom(
	ctx context.Context, hosts *hosttcp.Terminator, client netip.Addr, server netip.AddrPort,
) (c net.Conn, err error) {
	if !client.IsValid() {
		return new(net.Dialer).DialContext(ctx, "tcp", server.String())
	}
	err = localnet.FromOwnPort(func(port uint16) (err error) {
		c, err = hosts.Stack().DialConn(ctx, netip.AddrPortFrom(client, port), server)
		return err
	})
	return c, err
}

var (
	errNoCertificate = errors.New("the server ends the connection without showing its certificate")
	errLateClose     = errors.New("the server closes the connection after the handshake")
)

// shakeHands starts TLS, sends no data, and closes the connection. A request for a client certificate counts as
// success, because the test has none and can get no further.
func shakeHands(ctx context.Context, c net.Conn, serverName string) error {
	var wantsCertificate bool
	secured := tls.Client(&tlsproxy.NATSConn{Conn: c}, &tls.Config{
		ServerName: serverName, InsecureSkipVerify: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			wantsCertificate = true
			return new(tls.Certificate), nil
		},
	})
	defer closeLast(secured)
	err := secured.HandshakeContext(ctx)
	switch {
	case wantsCertificate:
		return nil
	case err != nil:
		return errNoCertificate
	}
	_ = secured.SetReadDeadline(time.Now().Add(lateCloseTime)) // The read fails too if the connection is closed.
	if _, err := secured.Read(make([]byte, 1)); err != nil && !os.IsTimeout(err) {
		return errLateClose
	}
	return nil
}

// closeLast ends TLS, and lets the server close first. The stack would answer the server's last bytes with a reset and
// forget the connection, so that the packets after them would enter the tunnel.
func closeLast(secured *tls.Conn) {
	c := secured.NetConn()
	defer c.Close()
	_ = secured.CloseWrite() // After a failed handshake, the server closes by itself.
	_ = c.SetReadDeadline(time.Now().Add(closeTimeout))
	_, _ = io.Copy(io.Discard, c) // However this ends, the test has its result.
}
