package config

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"sheaf/engine/credentials"
)

// What client_auth can be: clients without a certificate are refused, or not.
const (
	authRequire = "require"
	authRequest = "request"
)

// maxALPN is the longest name of a protocol in bytes (RFC 7301 section 3.1).
const maxALPN = 255

// checkFront checks what a [[tls]] table says of the gateway as the TLS server.
func (t *TLS) checkFront() error {
	if t.Certificate == "" {
		for key, set := range map[string]bool{
			"to": t.To != "", "private_key": t.PrivateKey != "", "client_ca": t.ClientCA != "", "client_auth": t.ClientAuth != "",
			"crl": t.CRL != "", "alpn": len(t.ALPN) > 0, "proxy": t.Proxy,
		} {
			if set {
				return fmt.Errorf("%s needs certificate, with which the gateway is the TLS server", key)
			}
		}
		return nil
	}
	switch _, err := TLSBackend(t); {
	case t.PrivateKey == "":
		return errors.New("private_key is missing: the path of the certificate's key")
	case t.To == "":
		return errors.New("to is missing: ADDR:PORT of the plain server that the gateway stands in front of")
	case err != nil:
		return err
	case t.ClientCA == "" && t.ClientAuth != "":
		return errors.New("client_auth needs client_ca, the certificates that sign those of clients")
	case t.ClientCA == "" && t.CRL != "":
		return errors.New("crl needs client_ca, the certificates that sign those of clients")
	case t.ClientAuth != "" && t.ClientAuth != authRequire && t.ClientAuth != authRequest:
		return fmt.Errorf("client_auth = %q: expected %s or %s", t.ClientAuth, authRequire, authRequest)
	}
	for _, p := range t.ALPN {
		if p == "" || len(p) > maxALPN {
			return fmt.Errorf("alpn: %q is not 1 to %d bytes long", p, maxALPN)
		}
	}
	return nil
}

// blamed returns the key of the file that an error of [InspectTLSServer] names. One path may be
// the beginning of another, so the longest counts.
func (t *TLS) blamed(err error) string {
	key, longest := "certificate", 0
	for _, f := range [][2]string{{"certificate", t.Certificate}, {"private_key", t.PrivateKey}, {"client_ca", t.ClientCA}, {"crl", t.CRL}} {
		if len(f[1]) > longest && strings.Contains(err.Error(), f[1]) {
			key, longest = f[0], len(f[1])
		}
	}
	return key
}

// TLSBackend returns the address of the plain server.
func TLSBackend(t *TLS) (netip.AddrPort, error) {
	a, err := netip.ParseAddrPort(t.To)
	if err != nil || a.Port() == 0 {
		return netip.AddrPort{}, fmt.Errorf("to = %q: expected ADDR:PORT, for example 127.0.0.1:1883", t.To)
	}
	return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()), nil
}

// checkFrontPlace checks that connections to servers of a table with a certificate come
// by: without a device they have to be inside of [terminate], and nowhere else by its map.
func (c *Config) checkFrontPlace(servers []netip.AddrPort) error {
	if c.TUN != nil {
		return nil
	}
	for _, s := range servers {
		if c.Terminate == nil || !slices.ContainsFunc(c.Terminate.Prefixes, func(p Prefix) bool { return p.Contains(s.Addr()) }) {
			return fmt.Errorf("server %v is in no prefix of [terminate], where without [tun] connections end: add it there", s)
		}
		mapped, _, err := TerminateTargets(c.Terminate)
		if err != nil {
			return err
		}
		if _, twice := mapped[s]; twice {
			return fmt.Errorf("server %v is in the map of [terminate] as well: to already says where its connections go; remove it there", s)
		}
	}
	return nil
}

// TLSCredentials returns where a table's files are.
func TLSCredentials(t *TLS) credentials.Config {
	return credentials.Config{
		Certificate: t.Certificate, PrivateKey: t.PrivateKey,
		ClientCA: t.ClientCA, CRL: t.CRL, Optional: t.ClientAuth == authRequest, ALPN: t.ALPN,
	}
}

// InspectTLSServer reads the files that a [[tls]] table with a certificate names, as a
// gateway does that starts, and returns when the certificate expires. The error is about
// one of them, and says which.
func InspectTLSServer(t *TLS) (until time.Time, err error) {
	c, err := credentials.Open(TLSCredentials(t))
	if err != nil {
		return time.Time{}, err
	}
	return c.Until(), nil
}
