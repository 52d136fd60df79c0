package enrol

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/config/binding"
	"sheaf/engine/fleet/enrol"
	"sheaf/internal/base/brokeraddr"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/hostsetup"
)

const (
	defaultPort = 4747
	metricsPort = 9474
	mqttPort    = 1883
	defaultPool = "10.99.0.0/16"
)

type initCommand struct {
	target
	name, listen, endpoint string
	brokers                []string
	subnets, pool          cli.PrefixList
	yes, split, metered    bool
	userspace, up          bool
	metrics                string
	runGateway             Runner
	relay                  relayFlags
}

func newInit(host func() *hostsetup.Host, up Runner) *cobra.Command {
	c := initCommand{runGateway: up}
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Set up a hub that sites can join",
		Long: `Create the key and configuration of a hub, the gateway on the broker's side.
Add sites with "sheaf invite". An existing key is used, and no file is overwritten.

If your devices already dial your own broker, leave out --broker and --subnet. After a
site has joined, "sheaf set adopt+=HOST:PORT" moves its devices into the tunnel, without
a change to them or to the broker. docs/existing-fleet.md has the steps.

For a new broker or a cloud broker, name it with --broker, or its LAN with --subnet.
Sites can reach what these flags name, and nothing else until you permit or adopt it.

--broker takes a port of this host, an address in its LAN, or a name or URL such as
mqtts://NAME, amqps://NAME or nats://NAME. The hub itself connects to a broker that has
a name or TLS, and clients find it at the hub's tunnel address, without TLS. init tests
that connection first.

  --broker                  the hub connects to            clients use port
  mqtts://NAME, ssl://NAME  port 8883, over TLS            1883
  NAME:8883                 port 8883, over TLS            1883
  amqps://NAME              port 5671, over TLS            5672
  tls://NAME                NATS on port 4222, over TLS    4222
  mqtt://NAME, tcp://NAME   port 1883, unencrypted         1883
  amqp://NAME               port 5672, unencrypted         5672
  NAME                      port 1883, TLS if required     1883
  nats://NAME               port 4222, TLS if required     4222

You can add :PORT to any of these forms. A user name, password or path in the URL is
ignored, because each device sends its own. WebSocket URLs are not supported. AWS on
port 443 needs --broker-alpn x-amzn-mqtt-ca.

For a mosquitto on this host, init prints the commands that add a listener at the tunnel
address. If mosquitto is in use, the new listener gets the users, ACL and mount point of
the listener that remote devices use.

--metered sets up the hub and all its sites for links that are billed by volume, with
split mode and the metered profile. "sheaf set" changes that later. In a terminal, init
asks unless --metered, --split or --yes is given.

With --userspace, the hub needs no TUN interface and no privileges. It connects to the
brokers itself, so they see this host's address. docs/rootless.md has the steps.

With --up, init runs the hub itself, and does not set up the host. The other flags then
apply only if there is no configuration yet. Several containers may start at once on one
volume, and become replicas of one hub. docs/hubs.md has the steps.

With -c NAME.toml, init and join choose names that no other gateway has. If the file
"key" in that directory belongs to another configuration, the gateway gets NAME.key, and
its own directories for peers and state. In /etc/sheaf, that name is reserved for the
service. If they find another gateway, they also set control, and name in [tun]. The
first gateway then keeps its socket and sheaf0, whichever starts first.

init offers to enable IP forwarding and the service, and prints the firewall rules,
broker settings and LAN routes that remain. Without a terminal and without --yes, it
only prints them.`,
		Example: `  sudo sheaf init --metered --endpoint gw.example.net
  sudo sheaf init --metered --broker --endpoint gw.example.net
  sudo sheaf init --metered --broker mqtts://broker.example.com --endpoint gw.example.net
  sudo sheaf init --broker=1883,8883 --yes
  sudo sheaf init --subnet 10.2.0.0/24 --endpoint gw.example.net
  sheaf init --userspace -c hub/sheaf.toml --broker --endpoint gw.example.net`,
	}
	f := cmd.Flags()
	f.StringSliceVar(&c.brokers, "broker", nil,
		"let sites reach a broker on this host's `PORT`, at ADDR:PORT in its LAN, or at a URL such as mqtts://NAME")
	f.Lookup("broker").NoOptDefVal = fmt.Sprint(mqttPort)
	f.StringVar(&c.relay.ca, "broker-ca", "",
		"verify the broker with the CA in this PEM `FILE` (default: the public CAs)")
	f.StringSliceVar(&c.relay.alpn, "broker-alpn", nil, "offer the broker this ALPN protocol `NAME`")
	f.BoolVar(&c.relay.noCheck, "no-check", false, "do not test the connection to the broker")
	f.Var(&c.subnets, "subnet", "let sites reach this `PREFIX` behind the hub; may be repeated")
	f.StringVar(&c.endpoint, "endpoint", "", "`HOST[:PORT]` that sites dial (default: an address of this host)")
	f.StringVar(&c.listen, "listen", "", "`[ADDR:]PORT` to listen on (default: the endpoint's port, or 4747)")
	f.Var(&c.pool, "pool", "`PREFIX` for tunnel addresses, one per IP version (default "+defaultPool+")")
	f.StringVar(&c.name, "name", "hub", "`NAME` by which sites know this hub")
	f.BoolVar(&c.metered, "metered", false,
		"save most on paid links: use split mode and the metered profile, here and at all sites")
	f.BoolVar(&c.split, "split", false,
		"use split mode, here and at the sites that join; it saves most at sites with few devices")
	f.BoolVar(&c.userspace, "userspace", false, "run without a TUN interface, so that the hub needs no root")
	f.StringVar(&c.metrics, "metrics", "",
		"serve metrics and health checks at `[ADDR:]PORT`; a port alone is on loopback")
	f.BoolVar(&c.up, "up", false, "run the hub, and create it first unless its configuration exists")
	f.BoolVarP(&c.yes, "yes", "y", false, yesUsage)
	cmd.MarkFlagsMutuallyExclusive("up", "yes")
	c.bind(cmd, host, c.run)
	return cmd
}

func (c *initCommand) run(cmd *cobra.Command, args []string) error {
	if c.up {
		return c.createAndRun(cmd, args)
	}
	return c.create(cmd, args)
}

// createAndRun implements --up. It does not compare an existing configuration with the flags, because
// "sheaf set" changes the file. Of the replicas that start together, the first to create the file wins.
func (c *initCommand) createAndRun(cmd *cobra.Command, args []string) error {
	if !c.hasConfig() {
		err := c.create(cmd, args)
		if err == nil {
			return c.runGateway(cmd, c.config)
		}
		if !c.hasConfig() {
			return err
		}
	}
	cli.Announce(cmd.OutOrStdout(), c.config+" exists, so the flags for a new hub are ignored.")
	return c.runGateway(cmd, c.config)
}

// create writes the hub's files. Without --up, it also sets up the host.
func (c *initCommand) create(cmd *cobra.Command, args []string) error {
	if c.pool == nil {
		c.pool = cli.PrefixList{netip.MustParsePrefix(defaultPool)}
	}
	o := enrol.InitOptions{
		Config:   c.config,
		StateDir: c.host.StateDir(c.config),
		Name:     c.name,
		Pool:     c.pool,
		Subnets:  c.subnets,
		Split:    c.split,
		Attached: c.host.Attached,
	}
	g := hostsetup.Gateway{Config: c.config, LANs: slices.Clone(c.subnets), Remote: c.pool}
	brokers, err := c.parseBrokers(args)
	if err != nil {
		return cli.UsageError(cmd, err)
	}
	c.adaptBrokers(cmd, brokers)
	c.routeBrokers(brokers, &o, &g)
	if err := c.parseAddresses(&o, &g); err != nil {
		return cli.UsageError(cmd, err)
	}
	if o.Metrics, err = parseMetrics(c.metrics); err != nil {
		return cli.UsageError(cmd, fmt.Errorf("--metrics %q: %w", c.metrics, err))
	}
	if i := slices.IndexFunc(c.pool, func(p netip.Prefix) bool { return p.Addr().Is6() }); i >= 0 &&
		!c.userspace && c.host.LacksIPv6() {
		return fmt.Errorf("--pool %v needs IPv6, which is turned off on this host", c.pool[i])
	}
	if err := c.relay.addUpstreams(cmd, brokers, &o); err != nil {
		return err
	}
	o.Metered = c.isMetered(cmd)
	o.Userspace = c.userspace
	created, err := enrol.Init(o)
	if err != nil {
		return suggestRootless(err, c.userspace, "--userspace")
	}
	w := cmd.OutOrStdout()
	c.reportConfig(w, created)
	if !created && !c.up {
		fmt.Fprintf(w, "To start again, first remove this hub with \"%s\".\n", c.host.Command("down --purge", c.config))
	}
	c.describe(w, &o)
	if c.up {
		return nil
	}
	g.Tunnel = tunnelName(c.config)
	if c.userspace { // The host forwards nothing, and a broker needs no further listener.
		g.LANs = nil
		g.Brokers = nil
	}
	if !created {
		r := reloader{config: c.config}
		g.Reload = r.reload
		g.Running = r.isRunning(cmd.Context())
	}
	_, err = c.host.Prepare(cmd.Context(), g, consent(cmd, c.yes), w)
	c.offerAdoption(w, g.Brokers, o.Endpoint)
	fmt.Fprintf(w, "\nTo add a site, run: %s\n", c.host.Command("invite NAME", c.config))
	return err
}

// offerAdoption names the command for the devices that already use this host's brokers. It is not indented
// like the steps that users paste, because it is a choice.
func (c *initCommand) offerAdoption(w io.Writer, brokers []netip.AddrPort, endpoint string) {
	var ports []uint16
	for _, b := range brokers {
		ports = append(ports, b.Port())
	}
	host, _, _ := net.SplitHostPort(endpoint) // parseAddresses has joined them.
	for _, offer := range c.host.AdoptionOffers(ports, host, c.config) {
		fmt.Fprintf(w, "\n%s\n", offer)
	}
}

const meteredQuestion = `Split mode and the metered profile cut the bill of a paid link several times more. In return,
clients must reconnect after a gateway crashes, and messages wait up to 20 ms instead of 5.
Are the sites' links billed by volume, as cellular and satellite links are?`

// isMetered returns the value of --metered. If the flags leave it open in a terminal, it asks, or takes the
// earlier answer from the configuration.
func (c *initCommand) isMetered(cmd *cobra.Command) bool {
	if slices.ContainsFunc([]string{"metered", "split", "yes"}, cmd.Flags().Changed) ||
		!cli.IsTerminal(cmd.InOrStdin()) {
		return c.metered
	}
	if cfg, err := engine.LoadConfig(c.config); err == nil {
		return cfg.Profile == config.ProfileMetered
	}
	return cli.Prompt(cmd.InOrStdin(), cmd.ErrOrStderr(), cli.DefaultYes)(meteredQuestion)
}

// parseBrokers parses the values of --broker. The flag's value is optional, so "--broker 8883" arrives as
// the default value and an argument.
func (c *initCommand) parseBrokers(args []string) (brokers []broker, err error) {
	var values []string
	for _, text := range c.brokers {
		if text == fmt.Sprint(mqttPort) && len(args) > 0 {
			text = args[0]
			args = args[1:]
		}
		values = append(values, strings.Split(text, ",")...)
	}
	if len(args) > 0 {
		return nil, fmt.Errorf("unexpected argument %q", args[0])
	}
	hasLogin := strings.Contains(strings.Join(values, ""), "@")
	for _, text := range values {
		b, err := parseBroker(text)
		switch {
		case err != nil && hasLogin:
			return nil, fmt.Errorf("--broker: %w; leave out the user name and password", err)
		case err != nil:
			return nil, fmt.Errorf("--broker %q: %w", text, err)
		}
		brokers = append(brokers, b)
	}
	return brokers, nil
}

// lookupTimeout limits the wait for the addresses of the hub's own name.
const lookupTimeout = 3 * time.Second

// isEndpoint reports whether sites dial the hub at an address. The private addresses of its name do
// not count, because sites may get other answers from DNS than the hub.
func (c *initCommand) isEndpoint(ctx context.Context, a netip.Addr) bool {
	host, _, _ := splitAddress(c.endpoint, 0)
	if literal, err := netip.ParseAddr(host); err == nil {
		return literal == a
	}
	if host == "" || !a.IsGlobalUnicast() || a.IsPrivate() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	resolved, _ := c.host.LookupIP(ctx, "ip", host) // The name may not exist yet.
	return slices.ContainsFunc(resolved, func(r netip.Addr) bool { return r.Unmap() == a })
}

// adaptBrokers corrects the values that cannot be used as they were written, and tells the user.
func (c *initCommand) adaptBrokers(cmd *cobra.Command, brokers []broker) {
	for i, b := range brokers {
		if b.hadLogin {
			cmd.PrintErrln("sheaf: warning: the user name and password in --broker are ignored: each client sends its own")
		}
		if name := binding.UDPProtocol(nil, b.port); name != "" && b.isRelayed() && b.tls == brokeraddr.TLSIfRequired {
			cmd.PrintErrf("sheaf: warning: the hub relays only TCP to a broker that has a name: for %s over UDP, give its IP address\n",
				name)
		}
		if !b.isRelayed() && !b.isLocal() && c.isEndpoint(cmd.Context(), b.addr()) {
			cmd.PrintErrf("sheaf: warning: sites dial the hub at %s, "+
				"so they cannot route that address into the tunnel: clients must use the hub's tunnel address\n",
				b.host)
			brokers[i].host = ""
		}
	}
}

// routeBrokers fills in the brokers to which the hub routes the sites' connections.
func (c *initCommand) routeBrokers(brokers []broker, o *enrol.InitOptions, g *hostsetup.Gateway) {
	for _, b := range brokers {
		a := b.addr()
		switch {
		case b.isRelayed():
			continue
		case b.isLocal():
			a = netip.Addr{}
			g.Brokers = append(g.Brokers, onHub(o.Pool, b.port)...)
		case slices.ContainsFunc(c.host.Attached, func(own netip.Prefix) bool { return own.Addr() == a }):
			g.Brokers = append(g.Brokers, netip.AddrPortFrom(a, b.port))
		case !slices.ContainsFunc(g.LANs, func(lan netip.Prefix) bool { return lan.Contains(a) }):
			g.LANs = append(g.LANs, netip.PrefixFrom(a, a.BitLen()))
		}
		o.Brokers = append(o.Brokers, netip.AddrPortFrom(a, b.port))
	}
}

// onHub returns a port on each of the hub's tunnel addresses.
func onHub(pools []netip.Prefix, port uint16) (all []netip.AddrPort) {
	for _, pool := range pools {
		all = append(all, netip.AddrPortFrom(pool.Addr().Next(), port))
	}
	return all
}

// parseAddresses fills in the listening address and the endpoint. Each completes the other.
func (c *initCommand) parseAddresses(o *enrol.InitOptions, g *hostsetup.Gateway) error {
	public, publicPort, err := splitAddress(c.endpoint, 0)
	if err != nil {
		return fmt.Errorf("--endpoint %q: %w", c.endpoint, err)
	}
	local, port, err := splitAddress(c.listen, cmp.Or(publicPort, defaultPort))
	if err != nil {
		return fmt.Errorf("--listen %q: %w", c.listen, err)
	}
	if a, _ := netip.ParseAddr(local); !a.IsUnspecified() {
		public = cmp.Or(public, local)
	}
	public = cmp.Or(public, guessAddress(c.host.Attached, slices.Concat(g.LANs, o.Pool)))
	if public == "" {
		return errors.New("cannot tell at which address sites reach this host: add --endpoint HOST")
	}
	g.Endpoint, _ = netip.ParseAddr(public) // A name leaves it zero.
	o.Listen = joinAddress(local, port)
	o.Endpoint = joinAddress(public, cmp.Or(publicPort, port))
	g.Listen = port
	return nil
}

// parseMetrics returns the value of the metrics key. A port alone is on loopback,
// because metrics have no authentication.
func parseMetrics(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	host, port, err := splitAddress(text, metricsPort)
	if host == "" && !strings.Contains(text, ":") {
		host = "127.0.0.1"
	}
	return joinAddress(host, port), err
}

// guessAddress returns the address that sites are most likely to reach, or "". It prefers IPv4,
// which nearly every site has, and then public addresses.
func guessAddress(attached, tunnelled []netip.Prefix) (best string) {
	bestRank := 0
	for _, own := range attached {
		a := own.Addr()
		rank := 1
		if a.Is4() {
			rank += 2
		}
		if !a.IsPrivate() {
			rank++
		}
		if rank > bestRank && !slices.ContainsFunc(tunnelled, func(p netip.Prefix) bool { return p.Contains(a) }) {
			best = a.String()
			bestRank = rank
		}
	}
	return best
}

func (c *initCommand) describe(w io.Writer, o *enrol.InitOptions) {
	fmt.Fprintf(w,
		"Sites will dial %s. Any firewall or NAT in front of this host must pass that port for UDP and TCP.\n",
		o.Endpoint)
	if c.endpoint == "" {
		fmt.Fprintln(w,
			"That address is a guess. If sites cannot reach it, change endpoint in the file before you invite them.")
	}
	if o.Metered {
		fmt.Fprintf(w, "The hub and its sites use split mode and the metered profile. To see or change that, run: %s\n",
			c.host.Command("set", c.config))
	}
	if len(o.Brokers)+len(o.Upstreams)+len(o.Subnets) == 0 {
		// This is the next step and not a warning, because every existing fleet begins with such a hub.
		fmt.Fprintf(w, "Sites can reach no server yet. To adopt a broker, run: %s\nTo route a subnet, run: %s\n",
			c.host.Command("set adopt+=HOST:PORT", c.config), c.host.Command("set reach+=SUBNET", c.config))
	}
	for _, b := range o.Brokers {
		if !b.Addr().IsValid() {
			fmt.Fprintf(w, "Clients will find the broker at %v.\n", onHub(o.Pool, b.Port())[0])
		}
	}
	for _, u := range o.Upstreams {
		if u.Passthrough {
			fmt.Fprintf(w, "Sites may also reach %s through the hub, for HTTPS under the broker's name.\n", u.To)
			continue
		}
		security := "over TLS"
		if u.Plaintext {
			security = "without encryption"
		}
		fmt.Fprintf(w, "Clients will find the broker at %s, without TLS. The hub relays them to %s %s.\n",
			u.Servers[0], u.To, security)
	}
}
