package bridge

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"sheaf/engine"
	"sheaf/engine/bridge"
	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/brokeraddr"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/doctor"
	"sheaf/tools/sheaf/internal/hostsetup"
	"sheaf/tools/sheaf/internal/mosquitto"
)

// otherPorts names the protocols whose standard ports a bridge without TLS cannot use.
var otherPorts = map[uint16]string{
	22:                "SSH",
	80:                "HTTP",
	443:               "TLS",
	4222:              "NATS",
	5671:              "AMQP",
	5672:              "AMQP",
	5683:              "CoAP",
	6379:              "Redis",
	9092:              "Kafka",
	mosquitto.TLSPort: "TLS",
}

// A site is what this host's gateway knows about the central broker.
type site struct {
	cfg     *engine.Config
	facts   configedit.JoinFacts // facts is zero unless join has written the configuration.
	gateway *engine.Client
	status  engine.Status // status is zero if the gateway is not running.
	// forwards holds the forwarded TCP ports.
	forwards []forward
}

type forward struct{ from, to netip.AddrPort }

func loadSite(ctx context.Context, path string) (*site, error) {
	cfg, err := cli.LoadConfig(path)
	if err != nil {
		return nil, err
	}
	if machine.EnrolsSites(cfg) {
		return nil, fmt.Errorf("%s is the configuration of a hub; run this command at the site whose messages are to be stored", path)
	}
	facts, err := configedit.ReadJoinFacts(path)
	if err != nil && facts.Note == nil { // A managed broker's limits would be unknown.
		return nil, err
	}
	s := &site{cfg: cfg, facts: facts, gateway: engine.NewClient(cli.ControlPath(cfg))}
	for _, f := range cfg.Forward {
		if parsed, ok := parseForward(f); ok {
			s.forwards = append(s.forwards, parsed)
		}
	}
	s.status, _ = s.askGateway(ctx)
	return s, nil
}

// askGateway returns the gateway's status. It does not wait long, because the configuration alone is often enough.
func (s *site) askGateway(ctx context.Context) (engine.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return s.gateway.Status(ctx)
}

// parseForward returns a forward with an address that a program on this host can dial.
func parseForward(f engine.Forward) (forward, bool) {
	from, isTCP := strings.CutPrefix(f.From, "tcp:")
	host, port, _ := net.SplitHostPort(from)
	if a, err := netip.ParseAddr(host); err != nil || a.IsUnspecified() {
		host = "127.0.0.1"
	}
	local, fromErr := netip.ParseAddrPort(net.JoinHostPort(host, port))
	server, toErr := netip.ParseAddrPort(f.To)
	return forward{local, server}, isTCP && fromErr == nil && toErr == nil
}

func (s *site) forwardedPorts() (ports []uint16) {
	for _, f := range s.forwards {
		ports = append(ports, f.from.Port())
	}
	return ports
}

// carries reports whether connections to a server are known to use the tunnel.
func (s *site) carries(server netip.AddrPort) bool {
	if s.cfg.TUN == nil {
		return slices.ContainsFunc(s.forwards, func(f forward) bool { return f.from == server })
	}
	var subnets []netip.Prefix
	for _, p := range s.cfg.Peers {
		subnets = append(subnets, config.List(p.Allowed)...)
	}
	for i := range s.status.Peers {
		for _, text := range s.status.Peers[i].Allowed {
			subnet, _ := netip.ParsePrefix(text) // An invalid one contains nothing.
			subnets = append(subnets, subnet)
		}
	}
	return slices.Contains(s.adopted(), server) ||
		slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return p.Contains(server.Addr()) })
}

func (s *site) adopted() (servers []netip.AddrPort) {
	for _, steering := range s.status.Steering {
		servers = append(servers, steering.Server)
	}
	return servers
}

// A broker is the central broker, as the site's mosquitto dials it.
type broker struct {
	address      string
	tls, managed bool
	// localChain is the certificate file of the site's own TLS server, if mosquitto dials that.
	localChain string
}

// broker returns the broker that the argument names, or else the previous one, or else the site's only one.
func (s *site) broker(argument string, previous broker, hasCertificate bool) (b broker, err error) {
	b = previous
	switch {
	case argument != "":
		b, err = parseBroker(argument)
	case b.address == "":
		b.address, err = s.onlyBroker(hasCertificate)
	}
	return b, err
}

// serverAt returns the server that mosquitto reaches by dialling an address. It is zero for a name.
func (s *site) serverAt(address string) netip.AddrPort {
	server, _ := netip.ParseAddrPort(address)
	if i := slices.IndexFunc(s.forwards, func(f forward) bool { return f.from == server }); i >= 0 {
		return s.forwards[i].to
	}
	return server
}

// route returns how mosquitto dials a broker. To present a certificate, it uses the site's
// own TLS server for that broker.
func (s *site) route(b broker, hasCertificate bool) (broker, error) {
	host, _, _ := net.SplitHostPort(b.address)
	server := s.serverAt(b.address)
	backend := s.backendOf(server)
	if own := s.tlsServerFor(backend); hasCertificate && !b.tls && own.IsValid() {
		b.address = own.String()
		server = own
	}
	if table := s.tlsTableAt(server); table != nil {
		b.tls = true
		b.localChain = table.Certificate
	}
	if hasCertificate && !b.tls {
		return b, errors.New(`--certificate needs a site that has joined with --tls, or a BROKER that begins with mqtts://; ` +
			`without those, give the certificate to the hub with "sheaf identity add"`)
	}
	if i := slices.IndexFunc(s.forwards, func(f forward) bool { return f.to == server }); i >= 0 {
		b.address = s.forwards[i].from.String()
	} else if s.cfg.TUN == nil {
		return b, fmt.Errorf(
			"this site has no TUN interface, and forwards no port to %s; add a [[forward]] table for it",
			b.address)
	}
	b.managed = slices.Contains(s.facts.Invited().Managed, backend) || brokeraddr.Provider(host) != ""
	return b, nil
}

// isSameBroker reports whether two addresses lead to one broker, directly or through the site's own TLS server.
func (s *site) isSameBroker(a, b broker) bool {
	behindA, behindB := s.backendOf(s.serverAt(a.address)), s.backendOf(s.serverAt(b.address))
	if behindA.IsValid() && behindA == behindB && (a.tls == b.tls || s.tlsServerFor(behindA).IsValid()) {
		return true
	}
	return a.address == b.address && a.tls == b.tls
}

// parseBroker never quotes its argument, which may hold a password.
func parseBroker(text string) (b broker, err error) {
	text = strings.ToLower(strings.TrimSpace(text))
	scheme, host, isURL := strings.Cut(text, "://")
	if !isURL {
		scheme = "mqtt"
		host = text
	}
	known, ok := brokeraddr.LookupScheme(scheme)
	if !ok || (known.Port != brokeraddr.MQTT && !known.Generic) {
		return b, errors.New("BROKER: a bridge needs an MQTT broker, as HOST[:PORT] or mqtts://HOST[:PORT]")
	}
	scheme = "mqtt"
	b.tls = known.TLS == brokeraddr.TLSOn
	if b.tls {
		scheme = "mqtts"
	}
	if strings.Contains(host, "@") {
		return b, errors.New("BROKER: give the account with --user and --password-file, because other users can see a command's arguments")
	}
	if a, err := netip.ParseAddr(host); err == nil && a.Is6() {
		host = "[" + host + "]"
	}
	if b.address, err = brokeraddr.Canonical(scheme + "://" + host); err != nil {
		return b, fmt.Errorf("BROKER: %w", err)
	}
	if !isURL && strings.HasSuffix(b.address, fmt.Sprint(":", mosquitto.TLSPort)) {
		b.tls = true
	}
	return b, nil
}

// candidates returns the servers that may be the central broker, from the best source that has any.
func (s *site) candidates() (servers []netip.AddrPort) {
	if s.cfg.TUN == nil {
		for _, f := range s.forwards {
			servers = append(servers, f.to)
		}
		return servers
	}
	if len(s.facts.Invited().Brokers) > 0 {
		return slices.Clone(s.facts.Invited().Brokers)
	}
	if adopted := s.adopted(); len(adopted) > 0 {
		return adopted
	}
	for i := range s.status.Peers { // The site's clients have used these.
		servers = append(servers, s.status.Peers[i].Servers...)
	}
	return slices.DeleteFunc(servers, func(server netip.AddrPort) bool {
		return server.Port() != mosquitto.Port || !s.carries(server)
	})
}

// onlyBroker returns the address of the site's MQTT broker, if there is no doubt about it.
func (s *site) onlyBroker(hasCertificate bool) (string, error) {
	all := s.candidates()
	for i, server := range all {
		if hasCertificate {
			all[i] = s.backendOf(server)
		}
	}
	slices.SortFunc(all, netip.AddrPort.Compare)
	all = slices.Compact(all)
	if len(all) == 0 {
		return "", advice.Errorf("the hub has named no broker; give its address, as in: %s",
			advice.Here("sheaf bridge 10.2.0.10:1883"))
	}
	usable := slices.DeleteFunc(slices.Clone(all), func(b netip.AddrPort) bool { return otherPorts[b.Port()] != "" })
	if len(usable) == 0 {
		return "", fmt.Errorf("the port of %v is usually for %s, and a bridge needs MQTT; "+
			"name the broker as HOST:PORT, or as mqtts://NAME:PORT with the name in its certificate",
			all[0], otherPorts[all[0].Port()])
	}
	// A hub can have its own broker at an address of each IP version.
	if len(usable) == 2 && usable[0].Addr().Is4() && usable[1].Addr().Is6() && usable[0].Port() == usable[1].Port() {
		usable = usable[:1]
	}
	if len(usable) > 1 {
		return "", advice.Errorf("this site can reach several brokers (%s); name one, as in: %s",
			display.List(usable), advice.Here("sheaf bridge", usable[0].String()))
	}
	return usable[0].String(), nil
}

// hasControl reports whether commands can ask the gateway about a bridge that it serves.
func (s *site) hasControl() bool { return s.cfg.Control != "off" && s.cfg.BridgePath() != "" }

// servedBridge returns the gateway's status of the bridge in its record, or why it does not serve that. A gateway that
// is not running will do so later, and both results are then nil.
func (s *site) servedBridge(ctx context.Context) (*status.Bridge, error) {
	gateway, err := s.askGateway(ctx)
	switch {
	case err != nil:
		return nil, nil
	case gateway.Bridge == nil:
		return nil,
			errors.New("the running gateway has another configuration; restart it, and repeat this command")
	case gateway.Bridge.Fault != "":
		return nil, errors.New(gateway.Bridge.Fault)
	}
	return gateway.Bridge, nil
}

// bridgeCheck returns the check for the bridge that is installed now.
func (s *site) bridgeCheck(host *hostsetup.Host, plan *hostsetup.BridgePlan) doctor.BridgeCheck {
	record, _ := bridge.ReadRecord(s.cfg.BridgePath()) // The command replaces one that it cannot read.
	return doctor.BridgeCheck{
		Host:    host,
		Shell:   host.Shell(s.cfg.File()),
		Gateway: s.gateway,
		File:    plan.File,
		Record:  record,
	}
}

// storeFacts moves the facts that are only in the comments of a configuration to their file.
func (s *site) storeFacts(configFile string) {
	if _, err := os.Stat(configedit.JoinFactsPath(configFile)); errors.Is(err, fs.ErrNotExist) &&
		s.facts.Invitation != "" {
		_ = s.facts.Store(configFile) // The comments still have them.
	}
}
