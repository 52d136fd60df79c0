package setcmd

import (
	"fmt"
	"net"
	"slices"

	"sheaf/engine"
	"sheaf/internal/base/brokeraddr"
	"sheaf/internal/store/setkeys"
)

// prepareAdoption refuses the servers that cannot be adopted, and extends a fleet's change to the sites
// that have their own list.
func (c *command) prepareAdoption(changes []setkeys.Change) error {
	if !isNamed(changes, setkeys.KeyAdopt) {
		return nil
	}
	for _, change := range changes {
		for _, server := range change.Adopts() {
			host, _, _ := net.SplitHostPort(server) // The change has its standard spelling.
			if provider := brokeraddr.Provider(host); provider != "" {
				return fmt.Errorf("%s belongs to %s, whose addresses change, so it cannot be adopted; "+
					`cloud brokers have their own set-up with "sheaf init --broker" and "sheaf join --tls" (docs/cloud.md)`, host, provider)
			}
		}
	}
	peers, _ := engine.InspectPeers(c.cfg) // A bad file is not in effect.
	c.file.IncludeSites(peers)
	return nil
}

// writeAdoption says what a change of the adopted servers does to the devices.
func (c *command) writeAdoption(earlier []string) {
	writeGroup(c.out, "Also changed the list that was set with --site", c.file.ChangedSites)
	now := c.file.Adopted()
	if slices.ContainsFunc(now, func(server string) bool { return !slices.Contains(earlier, server) }) {
		fmt.Fprintln(c.out, "Connections to an adopted server are reset once, and then use the tunnel. While the tunnel is down,")
		fmt.Fprintln(c.out, "they connect directly as before, without the tunnel's encryption, whatever fallback says.")
	}
	if slices.ContainsFunc(earlier, func(server string) bool { return !slices.Contains(now, server) }) {
		fmt.Fprintln(c.out, "Connections to a server that is given back are reset once, and then connect directly.")
	}
}
