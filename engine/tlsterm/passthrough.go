package tlsterm

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"sheaf/netstack/tlsproxy"
)

// This file serves the ports on which a provider offers both MQTT and HTTPS under the broker's name.
//
//	device -- site: does the ClientHello offer only MQTT? -- yes: decrypted ~~ hub -- its own TLS ----- provider
//	                                                      -- no:  unchanged ~~ hub -- the device's TLS -- provider
//
// Both kinds reach the hub at the address that the device has dialled. The stream's SYN says which kind it is.

var errNotForBroker = errors.New("only TLS for the broker's name is passed through")

// terminates reports whether a site with passthrough terminates a client's TLS. If the client offers any ALPN protocol
// that the [[tls]] table lacks, the site passes the connection through, so that the provider chooses the protocol.
func (s *server) terminates(hello *tls.ClientHelloInfo) bool {
	cfg := s.credentials.Config()
	certificate := &cfg.Certificates[0]
	isOther := func(protocol string) bool { return !slices.Contains(cfg.NextProtos, protocol) }
	offersOnlyOwn := len(hello.SupportedProtos) > 0 && !slices.ContainsFunc(hello.SupportedProtos, isOther)
	hasName := hello.ServerName == "" || certificate.Leaf.VerifyHostname(hello.ServerName) == nil
	return offersOnlyOwn && hasName && tlsproxy.CanAnswer(*hello, certificate)
}

// passThrough makes an upstream relay the clients whose TLS no site has terminated, if they ask for the given name.
func (u *upstream) passThrough(name string) {
	u.state.Passthrough = true
	u.relay.Intercept = func(client, server netip.AddrPort) *tlsproxy.Interception {
		if u.originOf != nil && u.originOf(client, server).AwaitTLS != nil {
			return nil
		}
		return &tlsproxy.Interception{
			Context: context.Background(), Dial: u.dial, Report: u.countDialFailure,
			Admit: func(hello *tls.ClientHelloInfo) error {
				err := checkServerName(client.Addr(), hello, name)
				u.count(err)
				return err
			},
		}
	}
}

func (u *upstream) dial(ctx context.Context) (net.Conn, error) {
	return u.relay.Dial(ctx, u.relay.Address)
}

func (u *upstream) countDialFailure(err error) {
	if err != nil {
		u.count(err)
	}
}

// checkServerName keeps a client from reaching other servers at the provider's address.
// A client that sends no server name gets the provider's default server, as it would without the tunnel.
// The hello is nil if the client has not started with a ClientHello.
func checkServerName(client netip.Addr, hello *tls.ClientHelloInfo, name string) error {
	const maxName = 253 // RFC 1035 section 2.3.4.
	switch {
	case hello == nil:
		return fmt.Errorf("%w, but %v did not start with a ClientHello", errNotForBroker, client)
	case hello.ServerName != "" && !strings.EqualFold(hello.ServerName, strings.TrimSuffix(name, ".")):
		return fmt.Errorf("%w, but %v asked for %.*q", errNotForBroker, client, maxName, hello.ServerName)
	}
	return nil
}
