package config

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"sheaf/engine/bill"
	"sheaf/internal/base/linksize"
	"sheaf/tunnel/identity"
	"sheaf/tunnel/peering"
)

// Config is a gateway's configuration file. The zero value of a field selects its default.
// docs/reference/configuration.md describes every key.
type Config struct {
	Key        string     `toml:"key"` // Key is the path of the private key.
	Listen     string     `toml:"listen"`
	Control    string     `toml:"control" input:"off"`
	Metrics    string     `toml:"metrics"`
	Log        string     `toml:"log" input:"keyword"`
	LogFormat  string     `toml:"log_format" input:"keyword"`
	Carrier    []string   `toml:"carrier" input:"keyword"` // Carrier lists transports in order of preference.
	Profile    Profile    `toml:"profile" input:"keyword"`
	Window     Duration   `toml:"window"`
	Quiet      Duration   `toml:"quiet"`
	AckWait    Duration   `toml:"ack_wait"`
	PingWait   Duration   `toml:"ping_wait"`
	Stall      Duration   `toml:"stall"`
	Keepalive  Duration   `toml:"keepalive"`
	Repeat     Duration   `toml:"repeat"`
	Datagrams  *bool      `toml:"datagrams"`
	Queue      Queue      `toml:"queue"`
	Rate       Rate       `toml:"rate"`
	Memory     Memory     `toml:"memory"`
	Similarity []string   `toml:"similarity" input:"keyword"`
	Compress   any        `toml:"compress" input:"keyword"` // Compress is an int64 zstd level or "off".
	Isolate    []string   `toml:"isolate" input:"keyword"`
	Pad        int        `toml:"pad" input:"size"`
	Protocols  []string   `toml:"protocols" input:"keyword"`
	TUN        *TUN       `toml:"tun"`
	Address    Prefixes   `toml:"address"` // Address holds the source addresses of Forward.
	Peers      []Peer     `toml:"peer"`
	Forward    []Forward  `toml:"forward"`
	Terminate  *Terminate `toml:"terminate"`
	TLS        []TLS      `toml:"tls"`
	Upstreams  []Upstream `toml:"upstream"`
	Adoptions  []Adoption `toml:"adoption"`
	Split      *Split     `toml:"split"`
	VM         *VM        `toml:"vm"`
	Health     *Health    `toml:"health"`

	Price     bill.Price  `toml:"price"`
	Budget    bill.Budget `toml:"budget"`
	MonthFile string      `toml:"month_file"`

	PeerBudget bill.Budget `toml:"peer_budget"` // PeerBudget applies to each peer without a budget of its own.
	BillingDay *bill.Day   `toml:"billing_day" input:"day"`

	StateFile string `toml:"state_file" input:"off"` // StateFile stores the peers' last addresses.
	PeersDir  string `toml:"peers_dir"`              // PeersDir holds further peers, one in each file.

	MetricsDetail string `toml:"metrics_detail" input:"keyword"` // MetricsDetail is "peers" or "summary".

	HTTP          string `toml:"http"`
	HTTPTokenFile string `toml:"http_token_file"`

	Enrol *Enrol `toml:"enrol"`

	// Sites holds the settings that this gateway sends to its sites.
	Sites *Sites `toml:"sites"`
	// SettingsFrom names the peer or group whose settings this gateway accepts.
	SettingsFrom string `toml:"settings_from"`
	// SettingsReplace says which lists of its tables they may replace: "hubs", the default, and "routes".
	SettingsReplace []string `toml:"settings_replace" input:"keyword"`
	// Adopt is false if this site keeps its connections to the hub's adopted servers out of the tunnel.
	Adopt *bool `toml:"adopt"`

	// Adopted lists the servers whose connections this site moves into the tunnel, and AdoptedFrom the subnets of
	// their clients. Only the settings from a hub set them.
	Adopted     []AdoptedServer `toml:"-"`
	AdoptedFrom []netip.Prefix  `toml:"-"`

	// KeyOriginal describes the configured key file if Key is a service manager's copy of it.
	KeyOriginal os.FileInfo `toml:"-"`

	stateDir   string // stateDir is empty unless the configuration was read from a file.
	baseName   string // baseName is that file's name, without directory and extension.
	file       string
	bridgePath string
	warnings   []string
}

// These are the values of the metrics_detail key.
const (
	MetricsPeers   = "peers"   // Each peer has its own series. This is the default.
	MetricsSummary = "summary" // Most series are sums over all peers.
)

// check validates the values. Each error starts with the table and key that it is about, so that
// [outline.locate] can find the line.
func (c *Config) check() error {
	for _, check := range []func() error{
		c.checkGeneral, c.checkHTTP, c.Profile.Check, c.Rate.check, c.Memory.check,
		c.checkPeers, c.checkUserspace, c.checkTUN, c.checkVM, c.checkTLS, c.checkUpstreams,
		c.checkAdoptions, c.checkHealth, c.checkSplit, c.checkSites, c.checkConsent,
	} {
		if err := check(); err != nil {
			return err
		}
	}
	if _, err := Lane(c, nil); err != nil {
		return err
	}
	if _, err := Transports(c); err != nil {
		return err
	}
	_, err := Registry(c)
	return cmp.Or(err, c.checkEnrol())
}

// checkGeneral validates the top-level keys.
func (c *Config) checkGeneral() error {
	if c.Key == "" {
		return errors.New(`key is missing: set it to the path of a key created by "sheaf keygen"`)
	}
	for _, at := range []struct{ key, address string }{{"listen", c.Listen}, {"metrics", c.Metrics}} {
		if at.address == "" {
			continue
		}
		if _, _, ok := splitHostPort(at.address); !ok {
			return fmt.Errorf("%s = %q: expected HOST:PORT or :PORT, with a port up to 65535", at.key, at.address)
		}
	}
	if c.Keepalive.Set && c.Keepalive.Duration < time.Second {
		return fmt.Errorf("keepalive = %q: expected 1s to 1h", c.Keepalive.Duration)
	}
	if d := c.MetricsDetail; d != "" && d != MetricsPeers && d != MetricsSummary {
		return fmt.Errorf("metrics_detail = %q: expected %s or %s", d, MetricsPeers, MetricsSummary)
	}
	if d := c.BillingDay; d != nil && (*d < 1 || *d > 31) {
		return fmt.Errorf("billing_day = %d: expected a day of the month from 1 to 31", *d)
	}
	var level slog.Level
	if c.Log != "" && level.UnmarshalText([]byte(c.Log)) != nil {
		return fmt.Errorf("log = %q: expected debug, info, warn or error", c.Log)
	}
	return nil
}

// Inspect reads the key, token and certificates as a starting gateway would, without changing
// anything. [Locate] adds the line number to its error.
func (c *Config) Inspect() error {
	c = Normalize(c)
	key, err := identity.LoadKey(c.Key)
	if err != nil {
		return fmt.Errorf("key: %w", err)
	}
	if _, err := c.PageToken(); err != nil {
		return err
	}
	if len(c.Control) > MaxSocketPath {
		return fmt.Errorf("control = %q: expected a path of at most %d bytes", c.Control, MaxSocketPath)
	}
	for i := range c.Upstreams {
		if _, err := c.OpenUpstream(i); err != nil {
			return err
		}
	}
	for i := range c.TLS {
		if t := &c.TLS[i]; t.Certificate != "" {
			if _, err := InspectTLSServer(t); err != nil {
				return fmt.Errorf("[[tls]] %d: %s: %w; fix that file or name another", i+1, t.keyOfFileIn(err), err)
			}
		}
	}
	_, err = NewPeerIndex(c, key.Fingerprint())
	return err
}

// splitHostPort splits HOST:PORT or :PORT. The port is a number or a service name.
func splitHostPort(address string) (host string, port int, ok bool) {
	host, service, err := net.SplitHostPort(address)
	if err != nil || service == "" || strings.ContainsAny(address, "/ ") {
		return "", 0, false
	}
	port, err = net.LookupPort("tcp", service)
	return host, port, err == nil
}

// Transports returns the configured transports in order of preference.
//
// Only sheaf itself needs this.
func Transports(c *Config) ([]peering.Carrier, error) {
	var out []peering.Carrier
	for _, name := range c.Carrier {
		v, err := peering.ParseCarrier(name)
		switch {
		case err != nil:
			return nil, fmt.Errorf("carrier: unknown transport %q: expected one of quic, tls, plain", name)
		case slices.Contains(out, v):
			return nil, fmt.Errorf("carrier: %q appears twice: write it once", name)
		case v == peering.Plain && len(c.Carrier) > 1:
			return nil, errors.New(`carrier: combining "plain" with other transports would let anyone impersonate a peer: remove it, or use ["plain"] alone inside another VPN`)
		}
		out = append(out, v)
	}
	return out, nil
}

// MTU returns the MTU of the TUN interface or, without one, that of the guests or the userspace
// stack.
//
// Only sheaf itself needs this.
func MTU(c *Config) int {
	switch {
	case c.TUN != nil:
		return cmp.Or(c.TUN.MTU, linksize.DefaultMTU)
	case c.VM != nil:
		return cmp.Or(c.VM.MTU, linksize.DefaultMTU)
	}
	return linksize.DefaultMTU
}

// LocalPrefixes returns the prefixes that the configuration places at this end: the source
// addresses of [[forward]], the single addresses of [terminate], and the guest networks.
//
// Only sheaf itself needs this.
func LocalPrefixes(c *Config) (all []netip.Prefix) {
	for _, p := range c.Address {
		all = append(all, netip.PrefixFrom(p.Addr(), p.Addr().BitLen()))
	}
	if c.Terminate != nil {
		for _, p := range c.Terminate.Prefixes {
			if p.IsSingleIP() {
				all = append(all, p.Prefix)
			}
		}
	}
	if c.VM != nil {
		all = append(all, GuestNetworks(c.VM)...)
	}
	return all
}
