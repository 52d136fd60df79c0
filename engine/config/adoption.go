package config

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"sheaf/internal/base/brokeraddr"
)

// Adoption is an [[adoption]] table. It says how a hub serves one entry of the adopt key of [Sites], and has
// no effect while no site has that entry.
type Adoption struct {
	Server string `toml:"server"`
	// Certificate and PrivateKey are the broker's own files, with which the hub terminates TLS.
	Certificate string `toml:"certificate"`
	PrivateKey  string `toml:"private_key"`
	// Local says that the broker runs on the hub, although the hub's public address is on none of its interfaces.
	Local bool `toml:"local"`

	// Copy is where root's commands keep a copy of the two files. It is empty unless the table was read from a file.
	Copy string `toml:"-"`
}

// checkAdoptions validates the [[adoption]] tables. It does not read their files, because a hub that cannot
// read them still relays the connections.
func (c *Config) checkAdoptions() error {
	var servers []string
	for i, a := range c.Adoptions {
		server, err := brokeraddr.Canonical(a.Server)
		address, _ := netip.ParseAddrPort(server)
		switch t := c.tlsTableOf(address); {
		case err != nil:
			err = fmt.Errorf("server is invalid: %w", err)
		case slices.Contains(servers, server):
			err = fmt.Errorf("server %s appears twice: write it once", server)
		case a.Certificate != "" && a.PrivateKey == "":
			err = errors.New("private_key is missing: set it to the path of the certificate's key")
		case a.Certificate == "" && a.PrivateKey != "":
			err = errors.New("private_key needs certificate, the broker's certificate that it belongs to")
		case a.Certificate != "" && t != nil && t.Certificate != "":
			err = fmt.Errorf("server %s already has a certificate in a [[tls]] table: remove one of the two", server)
		}
		if err != nil {
			return fmt.Errorf("[[adoption]] %d: %w", i+1, err)
		}
		servers = append(servers, server)
	}
	return nil
}
