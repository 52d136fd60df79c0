package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"sheaf/engine/aggregate"
	"sheaf/engine/bill"
	"sheaf/engine/wire"
	"sheaf/netstack/boundedfile"
	"sheaf/parsers"
	"sheaf/parsers/builtin"
	"sheaf/tunnel"
)

// A Config is a gateway's configuration file, TOML. Every key that is not
// written has the default that its comment gives.
type Config struct {
	Key        string     `toml:"key"`        // path of the private key, from `sheaf keygen`
	Listen     string     `toml:"listen"`     // host:port for peers that call; empty: none can
	Control    string     `toml:"control"`    // path of the control socket; default /run/sheaf/control
	Metrics    string     `toml:"metrics"`    // host:port for Prometheus; empty: none
	Log        string     `toml:"log"`        // debug, info, warn or error; default info
	LogFormat  string     `toml:"log_format"` // text or json; default text
	Carrier    []string   `toml:"carrier"`    // in order of preference: quic, tls, plain; default quic, tls
	Profile    Profile    `toml:"profile"`    // default, or metered: other defaults of window, ack_wait, ping_wait, keepalive
	Window     Duration   `toml:"window"`     // how long a segment may wait for others like it; default 5ms
	Quiet      Duration   `toml:"quiet"`      // what ends a burst; default 1ms
	AckWait    Duration   `toml:"ack_wait"`   // how long what only acknowledges may wait; default 100ms
	PingWait   Duration   `toml:"ping_wait"`  // how long a protocol's keepalive may wait; default 100ms
	Stall      Duration   `toml:"stall"`      // without progress for so long an epoch ends; default 2s
	Keepalive  Duration   `toml:"keepalive"`  // of an idle connection, until more is known of the path; default 25s
	Repeat     Duration   `toml:"repeat"`     // after which small packets of QUIC are sent again, against loss; default 0, never
	Datagrams  *bool      `toml:"datagrams"`  // send sparse frames in thin datagrams, beside QUIC; default true
	Queue      Queue      `toml:"queue"`      // before the encoder
	Rate       Rate       `toml:"rate"`       // of each peer
	Memory     Memory     `toml:"memory"`     // of each peer, and of the process
	Similarity []string   `toml:"similarity"` // event, name, length, content; default all
	Compress   any        `toml:"compress"`   // zstd level 1 to 22, or "off"; default 3
	Isolate    []string   `toml:"isolate"`    // prefixes, or "flows", whose payloads are not compared with others; default none
	Pad        int        `toml:"pad"`        // frames are a multiple of so many bytes, a power of two; default none
	Protocols  []string   `toml:"protocols"`  // NAME@PORT, beyond the well-known ports
	TUN        *TUN       `toml:"tun"`        // the device; without it [[forward]], [terminate] and [vm] are the ends
	Address    Prefixes   `toml:"address"`    // without [tun]: what [[forward]] connects from
	Peers      []Peer     `toml:"peer"`
	Forward    []Forward  `toml:"forward"`
	Terminate  *Terminate `toml:"terminate"`
	TLS        []TLS      `toml:"tls"`
	VM         *VM        `toml:"vm"` // virtual machines on this host; alone, or beside [tun] or the others

	Price     bill.Price  `toml:"price"`      // of the link, such as "4 EUR/GB"; default none
	Budget    bill.Budget `toml:"budget"`     // such as "500 MB/month"; default none
	MonthFile string      `toml:"month_file"` // path at which the month's bytes are kept; with either of those default /var/lib/sheaf/month

	HTTP          string `toml:"http"`            // host:port of the page, on loopback without a host; empty: none
	HTTPTokenFile string `toml:"http_token_file"` // path of the secret that it asks for; needed but on loopback

	// KeyOriginal is the file that key names, where Key is a service manager's copy of it; else nil.
	KeyOriginal os.FileInfo `toml:"-"`
}

// TUN is the [tun] table.
type TUN struct {
	Name     string   `toml:"name"`     // default: the first free sheafN
	Address  Prefixes `toml:"address"`  // of the gateway inside the tunnel, one or more
	MTU      int      `toml:"mtu"`      // default 1500
	Offload  *bool    `toml:"offload"`  // let the kernel hand over large segments; default true
	Fallback string   `toml:"fallback"` // refuse, route or plain: packets to allowed that the tunnel cannot carry; default refuse
	Metric   int64    `toml:"metric"`   // of the routes to allowed; default: the kernel's, with plain the best
}

// A Peer is a [[peer]] table: another gateway.
type Peer struct {
	Name        string       `toml:"name"`
	Fingerprint Fingerprints `toml:"fingerprint"` // of its key; two while it changes keys
	Endpoint    string       `toml:"endpoint"`    // host:port; empty: the peer calls
	Allowed     Prefixes     `toml:"allowed"`     // what lies behind it: routed to it, and all it may send from
	Reach       []string     `toml:"reach"`       // what it may send to: local, gateway, peers, prefixes, ADDR:PORT; default local
	Rate        Rate         `toml:"rate"`        // where it differs from [rate]
	Memory      int64        `toml:"memory"`      // its budget in bytes, where that differs from [memory]
}

// A Forward is a [[forward]] table: a local listener whose connections go
// through the tunnel, without a device and without root.
type Forward struct {
	From  string `toml:"from"`  // tcp:HOST:PORT, unix:PATH, or of guests vsock:PORT or vsock:/PATH:PORT
	To    string `toml:"to"`    // ADDR:PORT behind the peer
	Proxy bool   `toml:"proxy"` // PROXY protocol v2 tells the server who connected to from
}

// Terminate is the [terminate] table: connections out of the tunnel to these
// addresses end at the gateway, which connects on with ordinary sockets.
type Terminate struct {
	Prefixes Prefixes          `toml:"prefixes"`
	Map      map[string]string `toml:"map"`   // ADDR:PORT to ADDR:PORT of the server, where they differ, or to vsock:GUEST:PORT or vsock:/PATH:PORT
	Proxy    bool              `toml:"proxy"` // PROXY protocol v2 tells the broker the client's address
}

// TLS is a [[tls]] table: servers whose TLS connections are opened, merged and sealed
// again to the same bytes. Connections to servers that no table names are carried as they
// are. Where the secrets come from is one of three: the other gateway tells them, and
// nothing but server is written; a key log that the broker writes; or the gateway is itself
// the TLS server in front of a plain one.
type TLS struct {
	Servers []string `toml:"server"` // ADDR:PORT of the TLS servers, as clients reach them

	KeyLog string `toml:"keylog"` // path of an NSS key log (SSLKEYLOGFILE) that somebody appends to
	Empty  bool   `toml:"empty"`  // empty the key log once it has been read

	To          string   `toml:"to"`          // ADDR:PORT of the plain server that the gateway stands in front of
	Certificate string   `toml:"certificate"` // path of a PEM chain, the server's first; read again when it changes
	PrivateKey  string   `toml:"private_key"` // path of its PEM key
	ClientCA    string   `toml:"client_ca"`   // path of PEM certificates that sign those of clients; empty: none are asked for
	ClientAuth  string   `toml:"client_auth"` // with client_ca: require or request; default require
	CRL         string   `toml:"crl"`         // path of a PEM or DER list of revoked client certificates
	ALPN        []string `toml:"alpn"`        // protocols that the server speaks, the preferred first
	Proxy       bool     `toml:"proxy"`       // PROXY protocol v2 tells the plain server who the client is
}

// Queue bounds what waits before the encoder of a lane; past it the oldest
// packets are dropped.
type Queue struct {
	Bytes int      `toml:"bytes"` // default 4 MiB
	Time  Duration `toml:"time"`  // default 500ms
}

// ErrConfig tells that a configuration cannot be used. The message says where
// and why.
var ErrConfig = errors.New("configuration")

// What fallback can be: packets to allowed are refused while no gateway runs, or go
// where other routes lead, or do so while their peer is down as well.
const (
	fallbackRefuse = "refuse"
	fallbackRoute  = "route"
	fallbackPlain  = "plain"
)

// noControl is what control is set to for no control socket.
const noControl = "off"

// Load reads and checks a configuration file. Relative paths in it are
// relative to its folder. A file that others may write to is refused.
func Load(path string) (*Config, error) {
	f, err := openConfig(path)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	defer f.Close()
	b, err := boundedfile.ReadOpen(f, MaxFileSize)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	c, err := Parse(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if _, port, ok := hostPort(c.Listen); ok && port == 0 {
		return nil, Locate(path, fmt.Errorf(`listen = %q: no peer could know the port: expected one from 1 to 65535, as in ":4747"`, c.Listen))
	}
	paths := []*string{&c.Key, &c.Control, &c.MonthFile, &c.HTTPTokenFile}
	for i := range c.TLS {
		paths = append(paths, c.TLS[i].paths()...)
	}
	for _, p := range paths {
		if *p != "" && *p != noControl && !filepath.IsAbs(*p) {
			*p = filepath.Join(filepath.Dir(path), *p)
		}
	}
	c.useCredential(filepath.Dir(path))
	if c.VM != nil {
		c.VM.resolve(filepath.Dir(path))
	}
	return c, nil
}

// Parse parses and checks a configuration. An error is an [ErrConfig] that names the line,
// the key and what is expected. Unlike [Load] it lets listen have port 0, for a program
// that asks the gateway which it got.
func Parse(b []byte) (*Config, error) {
	var c Config
	o, err := decode(b, &c)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	if err := c.check(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, o.locate(err))
	}
	return &c, nil
}

// Transports returns the carriers in order of preference.
func Transports(c *Config) ([]tunnel.Carrier, error) {
	var out []tunnel.Carrier
	for _, name := range c.Carrier {
		v, err := tunnel.ParseCarrier(name)
		switch {
		case err != nil:
			return nil, fmt.Errorf("carrier: %q is none of quic, tls, plain", name)
		case slices.Contains(out, v):
			return nil, fmt.Errorf("carrier: %q is there twice: write it once", name)
		case v == tunnel.Plain && len(c.Carrier) > 1:
			return nil, errors.New(`carrier: "plain" beside others would let anybody take a peer's place: remove it, or inside another VPN write ["plain"] alone`)
		}
		out = append(out, v)
	}
	return out, nil
}

// TunnelPeers returns the peers as the tunnel of a gateway with this key wants them.
func TunnelPeers(c *Config, own tunnel.Key) (all []tunnel.PeerConfig, err error) {
	owners := map[tunnel.Fingerprint]string{}
	for _, p := range c.Peers {
		prints, err := p.Fingerprint.Parse()
		if err != nil {
			return nil, fmt.Errorf("[[peer]] %q: %w", p.Name, err)
		}
		if slices.Contains(prints, own.Fingerprint()) {
			return nil, fmt.Errorf(`[[peer]] %q: fingerprint is this gateway's own: expected what "sheaf keygen" printed at the peer`, p.Name)
		}
		for _, f := range prints {
			if other, taken := owners[f]; taken {
				return nil, fmt.Errorf(`[[peer]] %q: fingerprint is also that of %q: give each gateway a key of its own with "sheaf keygen"`, p.Name, other)
			}
			owners[f] = p.Name
		}
		all = append(all, tunnel.PeerConfig{Name: p.Name, Fingerprints: prints, Endpoint: p.Endpoint})
	}
	return all, nil
}

// Registry returns the protocols with the configured bindings.
func Registry(c *Config) (*parsers.Registry, error) {
	reg := builtin.Registry()
	for _, s := range c.Protocols {
		b, err := parsers.ParseBinding(s)
		if err == nil {
			err = reg.Bind(b)
		}
		if err != nil {
			return nil, fmt.Errorf("protocols: %w", err)
		}
	}
	return reg, nil
}

// Lane returns how lanes merge.
func Lane(c *Config, reg *parsers.Registry) (aggregate.Config, error) {
	t := c.Times()
	a := aggregate.Config{
		Window: orOff(t.Window), Quiet: c.Quiet.orOff(), AckWait: orOff(t.AckWait), PingWait: orOff(t.PingWait),
		Registry: reg, Pad: c.Pad, Metered: c.Profile == ProfileMetered,
	}
	var err error
	if a.Compression, err = compression(c.Compress); err != nil {
		return a, err
	}
	if a.Similarity, err = aggregate.ParseSimilarity(c.Similarity); err != nil {
		return a, fmt.Errorf("similarity: %w", err)
	}
	if a.Isolation, err = aggregate.ParseIsolation(c.Isolate); err != nil {
		return a, fmt.Errorf("isolate: %w", err)
	}
	if err := wire.CheckPad(c.Pad); err != nil {
		return a, fmt.Errorf("pad: %w", err)
	}
	return a, nil
}
