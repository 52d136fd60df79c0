package enrol

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/pelletier/go-toml/v2"

	"sheaf/engine/config"
	"sheaf/engine/config/binding"
	"sheaf/engine/config/configedit"
	"sheaf/engine/config/tabledir"
	"sheaf/engine/config/tomlsize"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/durable"
	"sheaf/netstack"
)

// InitOptions describes a new hub.
type InitOptions struct {
	Config string // Config is the path of the file to create.
	// StateDir is where the gateway may write peers and invitations. If it is empty, they are
	// kept beside the configuration.
	StateDir string

	Name, Listen, Endpoint string
	// Pool holds the tunnel addresses. The hub takes the first host address of each prefix.
	Pool    []netip.Prefix
	Subnets []netip.Prefix // Subnets lists the LANs that sites may reach.
	// Brokers lists single services that sites may reach. A zero address stands for the hub.
	Brokers []netip.AddrPort
	Split   bool // Split turns split mode on, also at the sites that join.
	// Attached holds the addresses of the host's interfaces, with their prefix lengths.
	Attached []netip.Prefix
	// Metered selects the metered profile and split mode, at the hub and in the settings for its sites.
	Metered bool
	// Upstreams lists the brokers to which the hub relays connections, and which sites may reach.
	// The fields that name files are ignored.
	Upstreams []config.Upstream
	// UpstreamCA holds their CAs in PEM, or nil for the system's. It is stored beside the configuration.
	UpstreamCA []byte
	// Userspace makes the hub connect to the servers itself, so that it needs neither a TUN interface nor root.
	Userspace bool
	// Metrics is the address at which the hub serves metrics and health checks, or "" for none.
	Metrics string
}

// Init creates a hub's key and configuration. It keeps an existing key. An existing
// configuration is an error, unless it has the settings that Init would write.
func Init(o InitOptions) (created bool, err error) {
	if o.Userspace {
		if !netstack.HasStack {
			return false,
				errors.New("the slim build has no userspace mode: leave out --userspace, or install the full build")
		}
		o.Attached = nil // The pool takes no address from the host.
	}
	l := layoutOf(o.Config)
	text, err := o.render(l, o.protocols())
	if err != nil {
		return false, err
	}
	switch have, err := boundedfile.Read(o.Config, config.MaxFileSize); {
	case err == nil && (haveSameSettings(have, text) || o.isEarlierForm(have)):
		return false, o.storeCA(l)
	case err == nil:
		return false, advice.Errorf(`%s exists and is never overwritten: edit it (see docs/reference/fleet.md), move it away, choose another file with -c, or remove that gateway with "%s"`,
			o.Config, advice.Here("sudo sheaf down --purge"))
	case !errors.Is(err, fs.ErrNotExist):
		return false, err
	}
	if err := cmp.Or(
		checkDisjoint(o.Pool, o.Attached, "this host"),
		checkDisjoint(o.Pool, o.Subnets, "--subnet"),
	); err != nil {
		return false, fmt.Errorf("the tunnel's prefix %w: choose another with --pool", err)
	}
	dir, err := openConfigDir(o.Config)
	if err != nil {
		return false, err
	}
	defer dir.Close()
	dir.layout = l // The text has this one, whatever has happened on the host since.
	if _, err := dir.ensureKey(); err != nil {
		return false, err
	}
	peers, err := durable.EnsureDir(filepath.Join(cmp.Or(o.StateDir, dir.Name()), l.prefix+peersName), 0o755)
	if err != nil {
		return false, err
	}
	peers.Close()
	if err := o.storeCA(l); err != nil {
		return false, err
	}
	return true, dir.writeConfig(text)
}

// isEarlierForm reports whether a stored configuration is an earlier form of the one for the same options. A hub in a
// container runs init at every start, and must accept the file in its volume.
func (o *InitOptions) isEarlierForm(text []byte) bool {
	earlier := *o
	earlier.Upstreams = o.brokerUpstreams()
	withoutProtocols, _ := earlier.render(layout{}, nil)
	withProtocols, _ := earlier.render(layout{}, o.protocols())
	return haveSameSettings(text, withoutProtocols) || haveSameSettings(text, withProtocols)
}

// haveSameSettings reports whether two configurations differ at most in their comments and formatting.
func haveSameSettings(a, b []byte) bool {
	var first, second map[string]any
	return tomlsize.Check(a) == nil && toml.Unmarshal(a, &first) == nil && toml.Unmarshal(b, &second) == nil &&
		len(first) > 0 && reflect.DeepEqual(first, second)
}

// brokerUpstreams returns the upstreams without those for a provider's other services.
func (o *InitOptions) brokerUpstreams() []config.Upstream {
	return slices.DeleteFunc(slices.Clone(o.Upstreams), func(u config.Upstream) bool { return u.Passthrough })
}

const (
	peersName      = "peers"
	upstreamCAName = "broker-ca.crt"
)

// storeCA writes the upstreams' CAs beside the configuration, where the service can read them.
func (o *InitOptions) storeCA(l layout) error {
	if o.UpstreamCA == nil {
		return nil
	}
	path := filepath.Join(filepath.Dir(o.Config), l.prefix+upstreamCAName)
	if err := o.compareCA(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	dir, err := openConfigDir(o.Config)
	if err != nil {
		return err
	}
	defer dir.Close()
	err = dir.createPublic(l.prefix+upstreamCAName, o.UpstreamCA)
	if errors.Is(err, fs.ErrExist) { // A concurrent command has been faster.
		return o.compareCA(path)
	}
	return err
}

// compareCA returns an error unless a file holds the upstreams' CAs.
func (o *InitOptions) compareCA(path string) error {
	have, err := boundedfile.Read(path, config.MaxFileSize)
	if err == nil && !certPool(have).Equal(certPool(o.UpstreamCA)) {
		return fmt.Errorf("%s holds another CA and is never overwritten: move it away", path)
	}
	return err
}

func certPool(pem []byte) *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(pem)
	return pool
}

// hubTemplate ends in a required key, so that a truncated file cannot lose reach and stay valid.
const hubTemplate = `# Written by "sheaf init". docs/reference/configuration.md describes every key.
%slisten = %q
# Each site that joins gets a file in this directory.
peers_dir = %q
# Metrics cover the fleet as a whole. Set the metrics key to serve them.
metrics_detail = "summary"
%s
%s%s%s
[enrol]
directory = %q
# Sites know this hub by this name, and dial this address.
name = %q
endpoint = %q
# Sites get their tunnel addresses from the pool.
pool = %s
# Newly invited sites may reach these destinations, and send these prefixes through the tunnel.
reach = %s
routes = %s
`

// splitTable turns split mode on, at a hub or a site.
const splitTable = `
# The gateways end the hosts' TCP connections, and only messages cross. docs/lower-the-bill.md explains the windows.
[split]
#window = "10s"
`

// sitesTable is followed by protocolsKey, meteredTables or both.
const sitesTable = `
# The hub sends these settings to its sites. "sheaf set" shows and changes them.
[sites]
`

const protocolsKey = `# Brokers listen on these ports, besides the standard ones. "auto" recognises the protocol from the traffic.
protocols = %s
`

// meteredKeys and meteredTables set up the hub and its sites for links that are billed by volume.
const (
	meteredKeys = `# The links are billed by volume, so the gateways trade a little delay for fewer bytes.
profile = "metered"
`
	meteredTables = `profile = "metered"

# The gateways end the hosts' TCP connections, and only messages cross. docs/lower-the-bill.md explains the windows.
[sites.split]
enabled = true
`
)

const upstreamTable = `
# Clients connect to server without TLS, and the hub relays them to the broker. See docs/cloud.md.
[[upstream]]
server = %s
to = %q
`

const passthroughTable = `
# After "sheaf join --tls", devices also come here for HTTPS under the broker's name. The hub does not decrypt that.
[[upstream]]
server = %s
to = %q
passthrough = true
`

// renderUpstream returns the text of an [[upstream]] table.
func (o *InitOptions) renderUpstream(l layout, u config.Upstream) string {
	table := upstreamTable
	if u.Passthrough {
		table = passthroughTable
	}
	text := fmt.Sprintf(table, configedit.List(u.Servers), u.To)
	if u.Plaintext {
		return text + "plaintext = true\n"
	}
	if u.ServerName != "" {
		text += fmt.Sprintf("server_name = %q\n", u.ServerName)
	}
	if len(u.ALPN) > 0 {
		text += fmt.Sprintf("alpn = %s\n", configedit.List(u.ALPN))
	}
	if o.UpstreamCA != nil {
		text += fmt.Sprintf("ca = %q\n", l.prefix+upstreamCAName)
	}
	return text
}

// services returns the addresses at which sites find the brokers and some upstreams. A zero address stands for the hub.
func (o *InitOptions) services(upstreams []config.Upstream) []netip.AddrPort {
	all := slices.Clone(o.Brokers)
	for _, u := range upstreams {
		all = append(all, u.Addresses()...)
	}
	return all
}

// protocols returns the bindings for the brokers' ports.
func (o *InitOptions) protocols() []string {
	var ports []uint16
	for _, broker := range o.services(o.brokerUpstreams()) {
		ports = append(ports, broker.Port())
	}
	return binding.Auto(ports)
}

// render returns the text of a valid configuration.
func (o *InitOptions) render(l layout, protocols []string) ([]byte, error) {
	if err := cmp.Or(tabledir.CheckName(o.Name), config.CheckPublicEndpoint(o.Endpoint),
		config.CheckEnrolPrefixes("--pool", o.Pool), config.CheckEnrolPrefixes("--subnet", o.Subnets)); err != nil {
		return nil, err
	}
	var addresses []netip.Prefix
	var own []netip.Addr
	for _, pool := range o.Pool {
		if pool.Addr().BitLen()-pool.Bits() < 2 {
			return nil, fmt.Errorf("--pool %v has no room for a hub and a site", pool)
		}
		a := pool.Addr().Next()
		own = append(own, a)
		addresses = append(addresses, netip.PrefixFrom(a, pool.Bits()))
	}
	routes, reach := o.access(own)
	source := l.renderTUN() + fmt.Sprintf("address = %s\n", configedit.List(addresses))
	if o.Userspace {
		source = o.renderTerminate(own, routes)
	}
	var keys, tables string
	if o.Split {
		tables = splitTable
	}
	if o.Metered || len(protocols) > 0 {
		tables += sitesTable
	}
	if len(protocols) > 0 {
		tables += fmt.Sprintf(protocolsKey, configedit.List(protocols))
	}
	if o.Metered {
		keys = meteredKeys
		tables += meteredTables
	}
	for _, u := range o.Upstreams {
		tables += o.renderUpstream(l, u)
	}
	metrics := `#metrics = "127.0.0.1:9474"`
	if o.Metrics != "" {
		metrics = fmt.Sprintf("metrics = %q", o.Metrics)
	}
	text := fmt.Appendf(nil, hubTemplate, l.renderPaths(), o.Listen,
		filepath.Join(o.StateDir, l.prefix+peersName), metrics, keys, source, tables,
		filepath.Join(o.StateDir, l.prefix+"invitations"), o.Name, o.Endpoint,
		configedit.List(o.Pool), configedit.List(reach), configedit.List(routes))
	_, err := config.Parse(text)
	return text, cmp.Or(err, checkNoLoop(routes, o.Endpoint))
}

const terminateTable = `
# The hub connects to these servers for its sites, so it needs neither a TUN interface nor root. See docs/rootless.md.
[terminate]
prefixes = %s
`

// renderTerminate returns the [terminate] table for the hub's tunnel addresses and the sites' routes.
func (o *InitOptions) renderTerminate(own []netip.Addr, routes []netip.Prefix) string {
	var servers configedit.Terminated
	for _, route := range routes {
		servers.AddPrefix(route)
	}
	for _, broker := range o.Brokers {
		for _, a := range own {
			if !broker.Addr().IsValid() || broker.Addr() == a {
				servers.AddOwnPort(netip.AddrPortFrom(a, broker.Port()))
			}
		}
	}
	prefixes, targets := servers.Values()
	text := fmt.Sprintf(terminateTable, prefixes)
	if len(servers.Map) > 0 {
		text += "map = " + targets + "\n"
	}
	return text
}

// access returns the routes and the reach that give sites the subnets and brokers, and no more.
func (o *InitOptions) access(own []netip.Addr) (routes []netip.Prefix, reach []string) {
	routes = slices.Concat(hostPrefixes(own), o.Subnets)
	for _, subnet := range o.Subnets {
		reach = append(reach, subnet.String())
	}
	for _, broker := range o.services(o.Upstreams) {
		hosts := own
		if broker.Addr().IsValid() {
			hosts = []netip.Addr{broker.Addr()}
		}
		for _, a := range hosts {
			reach = append(reach, netip.AddrPortFrom(a, broker.Port()).String())
			if !contains(routes, a) {
				routes = append(routes, hostPrefix(a))
			}
		}
	}
	return routes, reach
}
