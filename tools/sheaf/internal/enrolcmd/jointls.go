package enrolcmd

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/display"
)

// addsTLS reports whether --tls applies to a site that has joined, which needs no token for that.
func (c *joinCommand) addsTLS() bool {
	_, err := os.Stat(c.config)
	return c.tls && err == nil
}

// lacksTLS reports whether --tls asks for something that the existing configuration does not have.
func (c *joinCommand) lacksTLS() bool {
	cfg, err := cli.LoadConfig(c.config)
	return c.tls && err == nil && !slices.ContainsFunc(cfg.TLS, func(t engine.TLS) bool { return cfg.SiteTLSBackend(&t).IsValid() })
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
func (c *joinCommand) explainTLS(w io.Writer, g *engine.Grant) error {
	cfg, err := cli.LoadConfig(c.config)
	if err != nil {
		return err
	}
	name, servers := g.NamedBroker.Name, g.TLSServers()
	fmt.Fprintf(w, "\nThis site answers TLS for %s at %s.\n", name, display.List(servers))
	fmt.Fprintf(w, "Give the devices this file as their CA. It is valid only for that name, and does not expire:\n    %s\n",
		filepath.Join(filepath.Dir(c.config), "tls-ca.crt"))
	if cfg.TUN == nil {
		explainTLSForward(w, cfg.Forward, name, servers)
	} else {
		explainResolution(w, name, servers[0].Addr().String())
		if len(g.Subnets) == 0 {
			fmt.Fprintf(w, "Only clients on this host can connect. To add its LAN, run on the hub: sudo sheaf peer add-subnet %s PREFIX\n", g.Name)
		}
	}
	isDialledByName := func(p engine.Peer) bool {
		host, _, _ := net.SplitHostPort(p.Endpoint)
		return strings.EqualFold(strings.TrimSuffix(host, "."), name)
	}
	if slices.ContainsFunc(cfg.Peers, isDialledByName) {
		fmt.Fprintln(w, "The tunnel dials the hub by the same name. Before you change how this host resolves it, run:\n    sheaf join --tls --endpoint HUB_ADDRESS")
	}
	return nil
}

func explainResolution(w io.Writer, name, address string) {
	fmt.Fprintf(w, "Add this line to their /etc/hosts:\n    %s %s\nOr add this one to the LAN's dnsmasq:\n    address=/%[2]s/%[1]s\n", address, name)
}

// explainTLSForward says how devices reach the TLS server of a site without a TUN interface.
func explainTLSForward(w io.Writer, forwards []engine.Forward, name string, servers []netip.AddrPort) {
	for _, f := range forwards {
		to, _ := netip.ParseAddrPort(f.To) // The configuration has been validated.
		host, port, err := net.SplitHostPort(strings.TrimPrefix(f.From, "tcp:"))
		if err != nil || !slices.Contains(servers, to) {
			continue
		}
		if host == "localhost" {
			host = "127.0.0.1"
		} else if host == "" || net.ParseIP(host).IsUnspecified() {
			host = "ADDRESS_OF_THIS_HOST"
		}
		explainResolution(w, name, host)
		fmt.Fprintf(w, "They connect to port %s.\n", port)
		return
	}
	fmt.Fprintf(w, "No local port leads there yet. Add a [[forward]] table with to = %q, and make the name resolve to this host.\n", servers[0])
}
