package config

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"sheaf/engine/credentials"
	"sheaf/tunnel/peering"
)

// TLS is a [[tls]] table. It names servers whose TLS records are decrypted, merged and re-
// encrypted to the same bytes. The session keys come from the peer (only Servers is set), from a
// key log, or from terminating TLS in the gateway (Certificate is set).
type TLS struct {
	Servers []string `toml:"server"`

	KeyLog string `toml:"keylog"`
	Empty  bool   `toml:"empty"` // Empty erases lines from the key log once they are read.

	To          string   `toml:"to"` // To is the unencrypted backend. It is empty with an [Upstream].
	Certificate string   `toml:"certificate"`
	PrivateKey  string   `toml:"private_key"`
	ClientCA    string   `toml:"client_ca"`
	ClientAuth  string   `toml:"client_auth" input:"keyword"`
	CRL         string   `toml:"crl"`
	ALPN        []string `toml:"alpn"`
	Proxy       bool     `toml:"proxy"` // Proxy enables PROXY protocol v2.
	Local       bool     `toml:"local"` // Local makes the connections to a backend on loopback come from loopback.

	// Passthrough makes a site terminate only the clients that offer nothing but ALPN's protocols. The others
	// reach the server undecrypted.
	Passthrough bool `toml:"passthrough"`
}

// These are the values of client_auth.
const (
	authRequire = "require"
	authRequest = "request"
)

// maxALPN is the length of the longest protocol name (RFC 7301 section 3.1).
const maxALPN = 255

// checkTLS validates the [[tls]] tables and checks that they do not conflict.
func (c *Config) checkTLS() error {
	if len(c.TLS) == 0 {
		return nil
	}
	isPlain := func(name string) bool {
		v, err := peering.ParseCarrier(name)
		return err == nil && v == peering.Plain
	}
	if slices.ContainsFunc(c.Carrier, isPlain) {
		// An eavesdropper would learn the session keys, and peers would not be authenticated.
		return errors.New(
			`[[tls]] cannot be combined with carrier "plain": session keys require an encrypted transport; remove one of the two`)
	}
	named := map[netip.AddrPort]bool{}
	logs := map[string]bool{}
	for i := range c.TLS {
		t := &c.TLS[i]
		if err := t.check(c.isSiteTLS(t)); err != nil {
			return fmt.Errorf("[[tls]] %d: %w", i+1, err)
		}
		servers, _ := TLSServers(t) // This was validated earlier.
		for _, s := range servers {
			if named[s] {
				return fmt.Errorf("[[tls]] %d: server %v appears twice: write it once", i+1, s)
			}
			named[s] = true
		}
		var err error
		if c.isSiteTLS(t) {
			err = c.checkSiteTLS(t)
		} else if t.Certificate != "" {
			err = c.checkTerminationRoute(servers)
		}
		if err != nil {
			return fmt.Errorf("[[tls]] %d: %w", i+1, err)
		}
		if t.KeyLog != "" && logs[t.KeyLog] {
			return fmt.Errorf("[[tls]] %d: keylog %s appears twice: name all servers that write it in one table",
				i+1, t.KeyLog)
		}
		logs[t.KeyLog] = true
	}
	return nil
}

func (t *TLS) check(atSite bool) error {
	if _, err := TLSServers(t); err != nil {
		return err
	}
	switch {
	case t.KeyLog != "" && (t.Certificate != "" || t.To != ""):
		return errors.New("keylog cannot be combined with to or certificate: use either a key log or TLS termination")
	case t.Empty && t.KeyLog == "":
		return errors.New("empty needs keylog, the file to empty")
	}
	return t.checkTermination(atSite)
}

// checkTermination validates the keys for TLS termination.
func (t *TLS) checkTermination(atSite bool) error {
	if t.Certificate == "" {
		for key, set := range map[string]bool{
			"to":          t.To != "",
			"private_key": t.PrivateKey != "",
			"client_ca":   t.ClientCA != "",
			"client_auth": t.ClientAuth != "",
			"crl":         t.CRL != "",
			"alpn":        len(t.ALPN) > 0,
			"proxy":       t.Proxy,
			"local":       t.Local,
			"passthrough": t.Passthrough,
		} {
			if set {
				return fmt.Errorf("%s needs certificate, which enables TLS termination", key)
			}
		}
		return nil
	}
	// A site needs no CA, because its hub compares a device's certificate with the site's identities.
	acceptsAnyIssuer := atSite && t.ClientAuth == authRequest
	switch {
	case t.PrivateKey == "":
		return errors.New("private_key is missing: set it to the path of the certificate's key")
	case t.To != "" && !isServerAddress(t.To):
		return fmt.Errorf("to = %q: expected HOST:PORT, for example 127.0.0.1:1883", t.To)
	case t.Local && t.To == "":
		return errors.New("local needs to: remove it, or set it in the server's [[upstream]] table")
	case t.ClientCA == "" && t.ClientAuth != "" && !acceptsAnyIssuer:
		return errors.New("client_auth needs client_ca, the CA that signs client certificates")
	case t.Passthrough && !atSite:
		return errors.New(
			"passthrough needs [split] and a server behind a peer: remove it, or set it in an [[upstream]] table")
	case t.Passthrough && len(t.ALPN) == 0:
		return errors.New("passthrough needs alpn, the protocols whose TLS is terminated")
	case t.ClientCA == "" && t.CRL != "":
		return errors.New("crl needs client_ca, the CA that signs client certificates")
	case t.ClientAuth != "" && t.ClientAuth != authRequire && t.ClientAuth != authRequest:
		return fmt.Errorf("client_auth = %q: expected %s or %s", t.ClientAuth, authRequire, authRequest)
	}
	return checkALPN(t.ALPN)
}

func checkALPN(protocols []string) error {
	for _, p := range protocols {
		if p == "" || len(p) > maxALPN {
			return fmt.Errorf("alpn: %q is not 1 to %d bytes long", p, maxALPN)
		}
	}
	return nil
}

// checkTerminationRoute checks that connections to the servers reach the gateway. Without a TUN
// interface, [terminate] must cover them and must not redirect them.
func (c *Config) checkTerminationRoute(servers []netip.AddrPort) error {
	if c.TUN != nil {
		return nil
	}
	for _, s := range servers {
		if c.Split == nil && c.behindPeer(s.Addr()) {
			return fmt.Errorf(
				"server %v is not covered by [terminate]: add it to prefixes, or add [split] to terminate TLS for a server behind a peer",
				s)
		}
		if c.Terminate == nil || !anyContains(c.Terminate.Prefixes, s.Addr()) {
			return fmt.Errorf("server %v is not covered by [terminate]: add it to prefixes, or use [tun]", s)
		}
		mapped, _, err := TerminateTargets(c.Terminate)
		if err != nil {
			return err
		}
		if _, twice := mapped[s]; twice {
			return fmt.Errorf("server %v is also in [terminate.map]: remove it there, because the to key already sets its backend", s)
		}
	}
	return nil
}

// TLSServers returns the server addresses, with IPv4-mapped addresses unmapped.
//
// Only sheaf itself needs this.
func TLSServers(t *TLS) ([]netip.AddrPort, error) { return parseServers(t.Servers) }

func parseServers(servers []string) ([]netip.AddrPort, error) {
	if len(servers) == 0 {
		return nil, errors.New("server is missing: list the ADDR:PORT that clients connect to")
	}
	var all []netip.AddrPort
	for _, s := range servers {
		a, err := netip.ParseAddrPort(s)
		if err != nil || a.Port() == 0 || a.Addr().Zone() != "" {
			return nil, fmt.Errorf("server = %q: expected ADDR:PORT, for example 10.2.0.10:8883", s)
		}
		all = append(all, netip.AddrPortFrom(a.Addr().Unmap(), a.Port()))
	}
	return all, nil
}

// isServerAddress reports whether address is a HOST:PORT that can be dialled.
func isServerAddress(address string) bool {
	host, port, ok := splitHostPort(address)
	return ok && host != "" && port != 0
}

// TLSCredentials returns the certificate settings of a TLS termination.
//
// Only sheaf itself needs this.
func TLSCredentials(t *TLS) credentials.Config {
	return credentials.Config{
		Certificate: t.Certificate, PrivateKey: t.PrivateKey,
		ClientCA: t.ClientCA, CRL: t.CRL, Optional: t.ClientAuth == authRequest, ALPN: t.ALPN,
	}
}

// InspectTLSServer loads the files of a TLS termination and returns when its certificate expires.
func InspectTLSServer(t *TLS) (until time.Time, err error) {
	c, err := credentials.Open(TLSCredentials(t))
	if err != nil {
		return time.Time{}, err
	}
	return c.Until(), nil
}

// keyOfFileIn returns the key of the file that an error from [InspectTLSServer] names. The longest
// match wins, because one path can be a prefix of another.
func (t *TLS) keyOfFileIn(err error) string {
	key := "certificate"
	longest := 0
	for _, f := range [][2]string{
		{"certificate", t.Certificate},
		{"private_key", t.PrivateKey},
		{"client_ca", t.ClientCA},
		{"crl", t.CRL},
	} {
		if len(f[1]) > longest && strings.Contains(err.Error(), f[1]) {
			key = f[0]
			longest = len(f[1])
		}
	}
	return key
}
