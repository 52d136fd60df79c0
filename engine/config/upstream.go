package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sheaf/engine/credentials"
)

// Upstream is an [[upstream]] table. Connections from the tunnel to Servers end in the gateway,
// which relays them to a server, normally over TLS. Clients connect without encryption, unless a
// [[tls]] table terminates TLS for the same address.
type Upstream struct {
	Servers    []string `toml:"server"`
	To         string   `toml:"to"`
	ServerName string   `toml:"server_name"`
	ALPN       []string `toml:"alpn"`
	CA         string   `toml:"ca"`

	Certificate string `toml:"certificate"`
	PrivateKey  string `toml:"private_key"`
	Identities  string `toml:"identities"` // Identities is a directory with a certificate for each device.

	Plaintext bool `toml:"plaintext"` // Plaintext turns off TLS towards the server.
	// Passthrough relays the clients' own TLS for the server's name. Only a client whose TLS a site has
	// terminated gets the gateway's.
	Passthrough bool `toml:"passthrough"`
	Local       bool `toml:"local"` // Local makes the connections to a server on loopback come from loopback.
}

// Addresses returns the addresses that clients connect to. The table must be valid.
func (u *Upstream) Addresses() []netip.AddrPort {
	all, _ := parseServers(u.Servers)
	return all
}

// Credentials returns the TLS settings of the table.
func (u *Upstream) Credentials() credentials.ClientConfig {
	host, _, _ := splitHostPort(u.To)
	return credentials.ClientConfig{
		ServerName: cmp.Or(u.ServerName, host), ALPN: u.ALPN, CA: u.CA,
		Certificate: u.Certificate, PrivateKey: u.PrivateKey, Identities: u.Identities,
	}
}

// checkUpstreams validates the [[upstream]] tables and their relation to the [[tls]] tables.
func (c *Config) checkUpstreams() error {
	relayed := map[netip.AddrPort]bool{}
	for i := range c.Upstreams {
		if err := c.checkUpstream(&c.Upstreams[i], relayed); err != nil {
			return fmt.Errorf("[[upstream]] %d: %w", i+1, err)
		}
	}
	for i, t := range c.TLS {
		servers, _ := parseServers(t.Servers) // This was validated earlier.
		for _, s := range servers {
			if t.Certificate != "" && t.To == "" && !relayed[s] {
				return fmt.Errorf(
					"[[tls]] %d: to is missing: set it to the HOST:PORT of the unencrypted backend, or list %v in an [[upstream]] table",
					i+1, s)
			}
		}
	}
	return nil
}

// checkUpstream validates one table and adds its addresses to relayed.
func (c *Config) checkUpstream(u *Upstream, relayed map[netip.AddrPort]bool) error {
	if err := u.check(); err != nil {
		return err
	}
	for _, s := range u.Addresses() {
		switch t := c.tlsTableOf(s); {
		case relayed[s]:
			return fmt.Errorf("server %v appears twice: write it once", s)
		case t != nil && u.Passthrough:
			return fmt.Errorf("server %v is also in a [[tls]] table, but passthrough leaves its TLS encrypted: remove one of the two", s)
		case t != nil && t.Certificate == "":
			return fmt.Errorf("server %v is also in a [[tls]] table without certificate, "+
				"so it would be encrypted twice: terminate TLS there, or remove it", s)
		case t != nil && t.To != "":
			return fmt.Errorf("server %v already has a backend: remove to from its [[tls]] table", s)
		case u.Identities != "" && (t == nil || t.ClientCA == "" || TLSCredentials(t).Optional):
			return fmt.Errorf("identities needs verified devices: list %v in a [[tls]] table that has client_ca and requires certificates",
				s)
		}
		relayed[s] = true
	}
	return c.checkTerminationRoute(u.Addresses())
}

func (u *Upstream) check() error {
	_, notIP := netip.ParseAddr(u.ServerName)
	switch _, err := parseServers(u.Servers); {
	case err != nil:
		return err
	case u.To == "":
		return errors.New("to is missing: set it to the HOST:PORT of the broker")
	case !isServerAddress(u.To):
		return fmt.Errorf("to = %q: expected HOST:PORT without a scheme, for example broker.example.com:8883", u.To)
	case u.Plaintext && (u.Passthrough || len(u.ALPN) > 0 ||
		cmp.Or(u.ServerName, u.CA, u.Certificate, u.PrivateKey, u.Identities) != ""):
		return errors.New("plaintext turns TLS off: remove it, or keep only server, to and local")
	case notIP != nil && strings.ContainsAny(u.ServerName, ":/ "):
		return fmt.Errorf("server_name = %q: expected a host name without a port", u.ServerName)
	case u.Identities != "" && u.Certificate != "":
		return errors.New(
			"identities cannot be combined with certificate: use one certificate for each device, or one for all")
	case u.Certificate != "" && u.PrivateKey == "":
		return errors.New("private_key is missing: set it to the path of the certificate's key")
	case u.Certificate == "" && u.PrivateKey != "":
		return errors.New("private_key needs certificate, the client certificate that it belongs to")
	}
	return checkALPN(u.ALPN)
}

// tlsTableOf returns the [[tls]] table that lists a server, or nil.
func (c *Config) tlsTableOf(server netip.AddrPort) *TLS {
	for i := range c.TLS {
		if servers, _ := TLSServers(&c.TLS[i]); slices.Contains(servers, server) {
			return &c.TLS[i]
		}
	}
	return nil
}

// OpenUpstream reads the files of the [[upstream]] table with index i.
func (c *Config) OpenUpstream(i int) (*credentials.Client, error) {
	u := &c.Upstreams[i]
	client, err := credentials.OpenClient(u.Credentials())
	if err == nil && u.Identities != "" {
		err = c.checkIdentities(u.Identities)
	}
	if err != nil {
		return nil, fmt.Errorf("[[upstream]] %d: %w", i+1, err)
	}
	return client, nil
}

// checkIdentities refuses a directory that also holds the gateway's own credentials or a CA,
// because a device with a name such as "server" or "ca" would be given their keys.
func (c *Config) checkIdentities(path string) error {
	dir, err := os.Stat(path)
	if err != nil {
		return err
	}
	own := []string{c.Key}
	for _, t := range c.TLS {
		own = append(own, t.PrivateKey, t.ClientCA)
	}
	for _, u := range c.Upstreams {
		own = append(own, u.PrivateKey, u.CA)
	}
	for _, file := range own {
		if parent, err := os.Stat(filepath.Dir(file)); file != "" && err == nil && os.SameFile(dir, parent) {
			return fmt.Errorf("identities: %s also holds %s: use a directory that holds only the devices' files",
				path, filepath.Base(file))
		}
	}
	return nil
}
