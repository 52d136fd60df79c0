package enrol

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/fleet/enrol"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/cli"
)

// terminatesTLS reports whether a site answers its devices' TLS itself.
func terminatesTLS(cfg *engine.Config) bool {
	return slices.ContainsFunc(cfg.TLS, func(t config.TLS) bool { return cfg.SiteTLSBackend(&t).IsValid() })
}

// savedEndpoint returns the hub's endpoint in the existing configuration, or "".
func (c *joinCommand) savedEndpoint() string {
	cfg, err := cli.LoadConfig(c.config)
	if err != nil || len(cfg.Peers) == 0 {
		return ""
	}
	return cfg.Peers[0].Endpoint
}

// explainTLS prints what the devices need in order to use the site's TLS server.
func (c *joinCommand) explainTLS(w io.Writer, g *enrol.Grant) error {
	cfg, err := cli.LoadConfig(c.config)
	if err != nil {
		return err
	}
	name := g.NamedBroker.Name
	servers := g.TLSServers()
	fmt.Fprintf(w, "\nThis site answers TLS for %s at %s.\n", name, display.List(servers))
	fmt.Fprintf(w, "Add this file to the CAs that the devices trust, and keep the provider's CA. "+
		"It is valid only for that name, and does not expire:\n    %s\n",
		filepath.Join(filepath.Dir(c.config), "tls-ca.crt"))
	if cfg.TUN == nil {
		c.explainTLSForward(w, cfg.Forward, g)
	} else {
		explainResolution(w, name, servers[0].Addr().String())
		if len(g.Subnets) == 0 {
			fmt.Fprintf(w, "No LAN is routed through the tunnel. To add one, run on the hub: sudo sheaf peer add-subnet %s PREFIX\n",
				display.ShellQuote(g.Name))
		}
	}
	explainOtherPorts(w, g)
	isDialledByName := func(p engine.Peer) bool {
		host, _, _ := net.SplitHostPort(p.Endpoint)
		return strings.EqualFold(strings.TrimSuffix(host, "."), name)
	}
	if slices.ContainsFunc(cfg.Peers, isDialledByName) {
		fmt.Fprintln(w,
			"The tunnel dials the hub by the same name. Before you change how this host resolves it, run:\n    "+
				c.host.Command("join --tls --endpoint HUB_ADDRESS", c.config))
	}
	return nil
}

// explainResolution says how devices come to find a name at an address. With only address=, dnsmasq would pass on the
// name's addresses of the other IP version. Both lines also cover the subdomains, which the third gives back.
func explainResolution(w io.Writer, name, address string) {
	fmt.Fprintf(w, "Add this line to their /etc/hosts:\n    %s %s\n", address, name)
	fmt.Fprintf(w, "Or add these to the LAN's dnsmasq (before its version 2.86, "+
		"only the first):\n    address=/%s/%s\n    local=/%[1]s/\n    server=/*.%[1]s/#\n",
		name, address)
}

// explainOtherPorts says which of the provider's other services the devices keep under the broker's name.
func explainOtherPorts(w io.Writer, g *enrol.Grant) {
	var ports []string
	for _, a := range g.NamedBroker.Passthrough {
		if port := fmt.Sprint(a.Port()); !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
	}
	if len(ports) == 0 {
		fmt.Fprintln(w, `The hub does not pass HTTPS and WebSocket through, so they will stop working under that name. See "Other services" in docs/cloud.md.`)
		return
	}
	fmt.Fprintf(w, "HTTPS and WebSocket under that name pass through the hub undecrypted, on these ports only: %s.\n",
		strings.Join(ports, ", "))
}

// explainTLSForward says how devices reach the broker's name at a site without a TUN interface.
func (c *joinCommand) explainTLSForward(w io.Writer, forwards []engine.Forward, g *enrol.Grant) {
	name := g.NamedBroker.Name
	servers := g.TLSServers()
	i := slices.IndexFunc(forwards, func(f engine.Forward) bool {
		return slices.ContainsFunc(servers, func(s netip.AddrPort) bool { return leadsTo(f, s) })
	})
	if i < 0 {
		fmt.Fprintf(w, "No local port leads there yet. Add a [[forward]] table with to = %q, and make the name resolve to this host.\n",
			servers[0])
		return
	}
	host, port, _ := net.SplitHostPort(strings.TrimPrefix(forwards[i].From, "tcp:"))
	switch a, _ := netip.ParseAddr(host); {
	case host == "localhost" || a.IsLoopback():
		fmt.Fprintf(w, "Add this line to this host's %s:\n    %v %s\n",
			machine.HostsFile(), cmp.Or(a, netip.AddrFrom4([4]byte{127, 0, 0, 1})), name)
		fmt.Fprintf(w,
			"The port is open only on loopback. For devices in a LAN, write from = \"tcp::%s\" in its [[forward]] table, and run: %s\n",
			port, c.host.Command("join --tls", c.config))
	case host == "" || a.IsUnspecified():
		explainResolution(w, name, "ADDRESS_OF_THIS_HOST")
	default:
		explainResolution(w, name, host)
	}
	fmt.Fprintf(w, "The devices connect to port %s.\n", port)
	explainMissingForwards(w, forwards, host, g)
}

// explainMissingForwards prints a table for each port with passthrough that no local port leads to.
func explainMissingForwards(w io.Writer, forwards []engine.Forward, host string, g *enrol.Grant) {
	var tables string
	for _, server := range g.NamedBroker.Passthrough {
		isForwarded := slices.ContainsFunc(forwards, func(f engine.Forward) bool { return leadsTo(f, server) })
		if !isForwarded && server.Addr() == g.TLSServers()[0].Addr() {
			tables += fmt.Sprintf("    [[forward]]\n    from = \"tcp:%s\"\n    to = %q\n",
				joinAddress(host, server.Port()), server)
		}
	}
	if tables != "" {
		fmt.Fprint(w, "If they use that name's other ports, add these tables to the configuration. "+
			"The ports must be free on this host, and 443 needs root or CAP_NET_BIND_SERVICE:\n", tables)
	}
}

// leadsTo reports whether a forward connects a TCP port to a server.
func leadsTo(f engine.Forward, server netip.AddrPort) bool {
	to, _ := netip.ParseAddrPort(f.To) // The configuration has been validated.
	_, _, err := net.SplitHostPort(strings.TrimPrefix(f.From, "tcp:"))
	return err == nil && to == server
}
