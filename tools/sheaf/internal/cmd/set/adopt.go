package set

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/credentials/brokercert"
	"sheaf/engine/health"
	"sheaf/engine/status"
	"sheaf/internal/base/cidr"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/brokercheck"
	"sheaf/tools/sheaf/internal/firewall"
)

// An adoptee is a server that the command adopts, with what one connection to it has shown.
type adoptee struct {
	// table is the [[adoption]] table that it needs.
	table config.Adoption
	// pair is nil unless the command names a certificate, and ca unless it names the devices' CA.
	pair, ca *brokercert.Pair
	// addresses lists those of its name.
	addresses []netip.Addr
	// onHost lists the addresses at which the devices' packets must pass this host's firewall.
	onHost []netip.AddrPort
	// sourceFault is why the server is not known to accept the devices' addresses, or nil.
	sourceFault error
	// obstacle is the part of this host's firewall that explains sourceFault, or nil.
	obstacle *firewall.Obstacle
	// isUnreachable is set if the hub could not connect to it.
	isUnreachable bool
	// notes holds the sentences for the user.
	notes []string
}

func (a *adoptee) note(format string, args ...any) {
	a.notes = append(a.notes, display.OneLine(fmt.Sprintf(format, args...)))
}

// serverName returns the name that a test asks the server for.
func (a *adoptee) serverName() string {
	host, _, _ := net.SplitHostPort(a.table.Server) // The server has its standard spelling.
	pair := a.pair
	if pair == nil && a.table.Certificate != "" {
		pair, _ = setkeys.CertificateFiles(a.table).Read(nil) // checkListener reports an error.
	}
	if pair == nil {
		return host
	}
	return brokercheck.ServerName(host, pair.Leaf)
}

// noteCommand adds a command that adopts the server again, with further arguments.
func (c *command) noteCommand(a *adoptee, arguments string) {
	a.notes = append(a.notes, "  "+c.adoptAgain(a, arguments))
}

func (c *command) adoptAgain(a *adoptee, arguments string) string {
	return c.commandLine(display.ShellQuote("adopt+="+a.table.Server) + " " + arguments)
}

func adoptedBy(changes []setkeys.Change) (servers []string) {
	for _, change := range changes {
		servers = append(servers, change.Adopts()...)
	}
	slices.Sort(servers)
	return slices.Compact(servers)
}

// edit makes the changes in the files' texts. It extends a fleet's change of adopt or reach to the sites that have
// their own list, checks the servers that are adopted, and keeps the hub's [[adoption]] tables in step.
func (c *command) edit(ctx context.Context, changes []setkeys.Change) error {
	adopts := isNamed(changes, setkeys.KeyAdopt)
	if !adopts && !isNamed(changes, setkeys.KeyReach) {
		return c.file.Change(changes)
	}
	peers, faults := engine.InspectPeers(c.cfg)
	c.file.IncludeSites(peers) // A bad file is not in effect.
	if err := c.file.Change(changes); err != nil || !adopts {
		return err
	}
	var tables []config.Adoption
	for _, server := range adoptedBy(changes) {
		a, err := c.examine(ctx, server)
		if err != nil {
			return err
		}
		c.adoptees = append(c.adoptees, a)
		tables = append(tables, a.table)
	}
	return c.file.UpdateAdoptions(c.gateway.ConfigPath(), tables, peers, len(faults) == 0)
}

// examine connects to a server once. An error means that it must not be adopted as the command asks.
func (c *command) examine(ctx context.Context, server string) (_ *adoptee, err error) {
	a := &adoptee{table: setkeys.AdoptionOf(c.cfg, server)}
	a.table.Server = server
	host, _, _ := net.SplitHostPort(server) // The server has its standard spelling.
	if err := c.network.checkProvider(ctx, host); err != nil {
		return nil, err
	}
	if err := c.fillTable(a); err != nil {
		return nil, err
	}
	a.addresses, err = c.network.resolve(ctx, host)
	if err != nil && !errors.Is(err, errUnanswered) {
		return nil, err
	}
	var conn *connection
	if err == nil {
		c.noteAddresses(a, host)
		a.notePrivateAddress()
		conn, err = c.network.connect(ctx, c.cfg, a.table, a.addresses)
	}
	isUDP := func(address netip.Addr) bool { return c.network.servesUDP(netip.AddrPortFrom(address, portOf(server))) }
	switch {
	case err != nil && slices.ContainsFunc(a.addresses, isUDP):
		return nil, fmt.Errorf("the server at %s uses UDP and accepts no TCP connection; %s; "+
			"if a TCP server shares that port, start it and repeat this command", server, health.OnlyTCP)
	case err != nil && a.pair != nil:
		return nil, fmt.Errorf("the hub cannot connect to %s, so it cannot check the certificate: %w", server, err)
	case err != nil:
		a.isUnreachable = true
		a.note("Warning: the hub cannot connect to %s: %v.", server, err)
		a.note("The sites will connect their devices directly, where those have a direct path. Correct that, and repeat this command.")
		a.note("If a router forwards that port, " +
			"name the broker's private address as to in an [[adoption]] table (docs/reference/configuration.md).")
		a.note("If the server uses UDP, give it back with adopt-=, because %s.", health.OnlyTCP)
		return a, nil
	}
	defer conn.Close()
	listener := brokercheck.Inspect(ctx, conn, a.serverName(), a.pair != nil)
	a.table.To = ""
	if conn.isBehindNAT {
		a.table.To = conn.address.String()
		a.note("%s is behind a NAT, so the hub connects to %v. If the devices reach another listener, correct to in [[adoption]].",
			server, conn.address)
	}
	c.chooseSource(ctx, a, conn)
	return a, c.checkListener(ctx, a, listener)
}

// noteAddresses names the addresses of a server's host name. An office's DNS may give the
// hub others than the devices get.
func (c *command) noteAddresses(a *adoptee, host string) {
	if _, err := netip.ParseAddr(host); err == nil {
		return
	}
	a.note("The hub resolves %s to %s. The sites adopt only the connections that go there.",
		host, display.List(a.addresses))
	if slices.ContainsFunc(a.addresses, cidr.IsPublic) {
		return
	}
	a.note("Warning: %s has only private addresses here. Devices that get another address for it stay beside the tunnel, and save nothing.",
		host)
	a.note("In that case, repeat this command with the address that they dial: adopt+=ADDRESS%s",
		strings.TrimPrefix(a.table.Server, host))
}

// notePrivateAddress says that the unencrypted clients of a private address lose their direct path.
func (a *adoptee) notePrivateAddress() {
	i := slices.IndexFunc(a.addresses, func(address netip.Addr) bool { return !cidr.IsPublic(address) })
	if i < 0 {
		return
	}
	a.note("%v is a private address, so connections without TLS never go there directly, even while a site is stopped.",
		a.addresses[i])
	a.note("To keep that path %s.", cidr.PrivateAPN)
}

// writeAdoption says what a change of the adopted servers does to the devices.
func (c *command) writeAdoption(earlier []string) {
	writeGroup(c.out, "Also changed the list that was set with --site", c.file.ChangedSites)
	now := c.file.Adopted()
	adopts := slices.ContainsFunc(now, func(server string) bool { return !slices.Contains(earlier, server) })
	givesBack := slices.ContainsFunc(earlier, func(server string) bool { return !slices.Contains(now, server) })
	if adopts {
		fmt.Fprintln(c.out,
			"Connections to an adopted server are reset once, and then use the tunnel. If that does not work,"+
				display.LineBreak(c.out, "")+
				"they connect directly as before, without the tunnel's encryption.")
	}
	if givesBack {
		fmt.Fprintln(c.out, "Connections to a server that is given back are reset once, and then connect directly.")
	}
	if adopts || givesBack {
		fmt.Fprintln(c.out, "An MQTT broker publishes the wills of the devices whose connections are reset.")
	}
	for _, a := range c.adoptees {
		for _, note := range a.notes {
			fmt.Fprintln(c.out, note)
		}
	}
	for _, table := range c.file.Forgotten {
		what := "its certificate"
		if table.ClientCA != "" {
			what += " and the key of its devices' CA"
		}
		fmt.Fprintf(c.out, "No site adopts %s any more, so the hub has forgotten %s.\n", table.Server, what)
	}
}

// adoptionLimits returns a clause for each adopted server that the devices cannot reach through the hub.
func (c *command) adoptionLimits() (reasons []string) {
	for _, a := range c.adoptees {
		if a.isUnreachable {
			reasons = append(reasons, "the hub cannot connect to "+a.table.Server)
		}
		if a.table.DeviceAddresses && a.refusesSources() {
			reasons = append(reasons, a.table.Server+" does not accept the devices' addresses")
		}
	}
	return reasons
}

// confirmAdoption writes what keeps the running hub from serving the servers that the command adopts. It reports
// false if the sites cannot have been sent one of them, or if the hub cannot use its certificate.
func (c *command) confirmAdoption(ctx context.Context, peers []status.PeerSummary) (ok bool, err error) {
	if c.client == nil || len(c.adoptees) == 0 || len(peers) == 0 {
		return true, nil
	}
	// A large hub has much to say about all.
	s, err := c.client.SelectStatus(ctx, status.Selection{Peers: []string{peers[0].Name}})
	if err != nil {
		return false, err
	}
	ok = true
	for _, a := range c.adoptees {
		i := slices.IndexFunc(s.Adopted, func(running status.AdoptedServer) bool {
			return running.Server == a.table.Server
		})
		if i < 0 {
			continue
		}
		var faults []string
		if len(s.Adopted[i].Addresses) == 0 {
			faults = s.Adopted[i].Faults
		}
		for j := range s.TLSServers {
			if t := &s.TLSServers[j]; t.To == a.table.Server && t.Fault != "" {
				faults = append(faults, t.Fault)
			}
		}
		for _, fault := range faults {
			fmt.Fprintf(c.errs, "sheaf: not applied: %s: %s\n", a.table.Server, display.OneLine(fault))
		}
		ok = ok && len(faults) == 0
		if !s.Adopted[i].TLS { // With a certificate, chooseSource has tested the path.
			a.onHost = s.Adopted[i].OnHost
		}
		if s.Adopted[i].UsesCopy {
			c.writeCopyNote(a)
		}
	}
	return ok, nil
}
