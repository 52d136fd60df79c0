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
	// ClientCA and ClientCAKey are the files of the CA that has issued the devices' certificates. The hub signs its
	// copies of those certificates with that key.
	ClientCA    string `toml:"client_ca"`
	ClientCAKey string `toml:"client_ca_key"`
	// To is the ADDR:PORT to which a NAT leads the devices, if it does not lead the hub there too.
	To string `toml:"to"`
	// Sign says whether the hub signs for sites that end the devices' TLS. If it is nil, the hub does so unless the
	// certificate is valid for more than the site has adopted.
	Sign *bool `toml:"sign"`
	// DeviceAddresses makes a hub with a certificate connect from each device's own or mapped address, instead of from
	// the hub's. It applies only in split mode, and only to a broker at one of the hub's own addresses.
	DeviceAddresses bool `toml:"device_addresses"`

	// Copy is where root's commands keep a copy of the broker's two files. It is empty unless
	// the table was read from a file.
	Copy string `toml:"-"`
}

// checkAdoptions validates the [[adoption]] tables. It does not read their files, because a hub that cannot
// read them still relays the connections.
func (c *Config) checkAdoptions() error {
	var servers []string
	for i, a := range c.Adoptions {
		server, err := brokeraddr.Canonical(a.Server)
		address, _ := netip.ParseAddrPort(server)
		to, toErr := netip.ParseAddrPort(a.To)
		switch t := c.tlsTableOf(address); {
		case err != nil:
			err = fmt.Errorf("server is invalid: %w", err)
		case slices.Contains(servers, server):
			err = fmt.Errorf("server %s appears twice: write it once", server)
		case a.To != "" && (toErr != nil || to.Port() == 0 || to.Addr().Is4In6() || !brokeraddr.IsRemote(to.Addr())):
			err = fmt.Errorf("to = %q: expected the broker's private ADDR:PORT, such as 10.2.0.10:1883, and no loopback address", a.To)
		case a.Certificate != "" && a.PrivateKey == "":
			err = errors.New("private_key is missing: set it to the path of the certificate's key")
		case a.Certificate == "" && a.PrivateKey != "":
			err = errors.New("private_key needs certificate, the broker's certificate that it belongs to")
		case (a.ClientCA == "") != (a.ClientCAKey == ""):
			err = errors.New("client_ca and client_ca_key belong together: set both to the files of the devices' CA")
		case a.ClientCA != "" && a.Certificate == "":
			err = errors.New("client_ca needs certificate and private_key, the broker's own files")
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
