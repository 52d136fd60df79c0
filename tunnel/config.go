package tunnel

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"sheaf/tunnel/internal/liveness"
	"sheaf/tunnel/internal/socket"
	"sheaf/tunnel/peering"
)

// DefaultKeepAlive is below the 30 s after which many NATs forget a UDP flow.
const DefaultKeepAlive = peering.DefaultKeepAlive

// DefaultCarriers lists the transports that are used if the configuration names
// none.
var DefaultCarriers = []Carrier{QUIC, TLS}

// Config holds a gateway's key, listening address and peers. A zero field
// selects the default.
type Config struct {
	Key Key // Key is required.

	// Listen is the host:port on which to accept QUIC over UDP, and TLS or plain
	// over TCP. An empty host means all addresses, and port 0 selects a port that
	// is free for both protocols. If Listen is empty, the gateway only dials.
	Listen string

	// Carriers lists the allowed transports in order of preference. The default
	// is DefaultCarriers. Plain cannot be combined with the others, because
	// anyone who reaches the port could then impersonate a peer.
	Carriers []Carrier

	Peers  []PeerConfig
	Logger *slog.Logger // The default is slog.Default().

	Network Network // The default is the host's network.

	// Repeat is the delay after which QUIC packets of up to 600 bytes are sent a
	// second time, to hide packet loss. Zero disables this.
	Repeat time.Duration

	// DialTimeout is how long a probe or handshake waits for the first answer. Later timeouts
	// derive from the measured path. The default of 20 s covers the worst supported link.
	DialTimeout time.Duration
	// FallbackDelay is the head start of the preferred transport. The default is 3 s.
	FallbackDelay time.Duration
	// RetryPreferred is the longest pause between probes of a preferred transport while
	// another one is in use. The default is 5 minutes.
	RetryPreferred time.Duration
	// BackoffMin is the pause after the first failed handshake. The default is 250 ms.
	BackoffMin time.Duration
	// BackoffMax, if set, limits all pauses between attempts. By default each kind of attempt
	// has a limit that fits its cost.
	BackoffMax time.Duration

	// KeepAlive is the idle time after which a packet is sent to keep NAT bindings open. The
	// default is DefaultKeepAlive and the maximum is an hour. The interval then adapts to the
	// path, up to 8 times this value, or 18 times if Metered is set. Over QUIC it can also fall to
	// a quarter. Over TCP it adapts only on Linux.
	KeepAlive time.Duration

	// Metered spends fewer bytes on an idle link and on an unreachable peer.
	Metered bool

	// StateFile is where the peers' last addresses are kept across restarts. If it is empty
	// they are not kept. A file that cannot be read or written only causes a warning.
	StateFile string

	// Registry stores the peers. If it is nil, the tunnel creates its own.
	Registry Registry

	// Enrol answers the requests of [Enrolment.Exchange]. If it is nil, they are refused.
	Enrol EnrolHandler

	// Paused makes New only bind the sockets. Nothing is answered, notified or dialed until
	// [Tunnel.Start], so that peers do not reach a gateway that is still being set up.
	Paused bool

	// Admit, if set, decides whether a peer may connect to this listener now. It
	// returns nil to accept. It is called for each authenticated connection, even
	// if the peer is already connected, and for key queries, which are not
	// authenticated. It runs concurrently, without a lock, and must not block.
	Admit func(*Peer) *Deferral

	// OnChange, if set, is called after the State or Answered field of a peer's status has changed.
	// It may call the peer's methods, but must not block.
	OnChange func(*Peer)
	// WatchInitiators makes a listener ping a peer whose regular data stops, as initiators always do.
	// It suits a hub that must withdraw the routes of a lost site quickly.
	WatchInitiators bool
}

func clonePeer(c PeerConfig) *PeerConfig {
	c.Fingerprints = slices.Clone(c.Fingerprints)
	return &c
}

func equalPeers(c, o *PeerConfig) bool {
	return c.Name == o.Name && c.Endpoint == o.Endpoint && slices.Equal(c.Fingerprints, o.Fingerprints)
}

// checkKey returns an error that matches ErrWrongKey unless a key is one of the peer's.
func checkKey(c *PeerConfig, got Fingerprint) error {
	var want []string
	for _, f := range c.Fingerprints {
		if f == got {
			return nil
		}
		want = append(want, f.String())
	}

	return fmt.Errorf("%w: the gateway there has the fingerprint %v, expected %s",
		ErrWrongKey, got, strings.Join(want, " or "))
}

func (c *Config) allows(carrier Carrier) bool { return slices.Contains(c.Carriers, carrier) }

// transport returns the state machine's number for an allowed transport.
func (c *Config) transport(carrier Carrier) liveness.Transport {
	return liveness.Transport(slices.Index(c.Carriers, carrier))
}

// liveness returns the state machine's settings.
func (c *Config) liveness() liveness.Config {
	cfg := liveness.Config{
		Metered:         c.Metered,
		DialTimeout:     c.DialTimeout,
		FallbackDelay:   c.FallbackDelay,
		RetryPreferred:  c.RetryPreferred,
		KeepAlive:       c.KeepAlive,
		BackoffMin:      c.BackoffMin,
		BackoffMax:      c.BackoffMax,
		WatchInitiators: c.WatchInitiators,
	}
	for _, carrier := range c.Carriers {
		cfg.Datagram = append(cfg.Datagram, carrier == QUIC)
	}
	return cfg
}

// withDefaults validates c and fills in the defaults.
func (c Config) withDefaults() (Config, error) {
	if len(c.Carriers) == 0 {
		c.Carriers = DefaultCarriers
	}
	for i, carrier := range c.Carriers {
		if carrier < QUIC || carrier > Plain {
			return c, fmt.Errorf("%w: %v is not a transport", ErrConfig, carrier)
		}
		if slices.Contains(c.Carriers[:i], carrier) {
			return c, fmt.Errorf("%w: transport %v is listed twice", ErrConfig, carrier)
		}
	}
	if slices.Contains(c.Carriers, Plain) && len(c.Carriers) > 1 {
		return c, fmt.Errorf("%w: the plain transport cannot be combined with others: anyone who reaches the port could impersonate a peer",
			ErrConfig)
	}

	if c.Listen != "" {
		if err := peering.CheckAddress(c.Listen, true); err != nil {
			return c, fmt.Errorf("listen: %w", err)
		}
	}

	if c.Network == nil {
		c.Network = socket.Host{}
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}

	for _, d := range []struct {
		name  string
		value *time.Duration
		def   time.Duration
	}{
		{"DialTimeout", &c.DialTimeout, 20 * time.Second},
		{"FallbackDelay", &c.FallbackDelay, 3 * time.Second},
		{"RetryPreferred", &c.RetryPreferred, 5 * time.Minute},
		{"BackoffMin", &c.BackoffMin, 250 * time.Millisecond},
		{"BackoffMax", &c.BackoffMax, 0},
		{"KeepAlive", &c.KeepAlive, DefaultKeepAlive},
	} {
		if *d.value < 0 {
			return c, fmt.Errorf("%w: %s is negative", ErrConfig, d.name)
		}
		if *d.value == 0 {
			*d.value = d.def
		}
	}

	c.KeepAlive = min(c.KeepAlive, time.Hour)
	if c.BackoffMax > 0 {
		c.BackoffMax = max(c.BackoffMax, c.BackoffMin)
	}
	return c, nil
}

// checkPeers checks what can be reloaded: the key and the peers.
func (c Config) checkPeers() error { return c.checkPeersOf(c.Key.Fingerprint()) }

// checkPeersOf checks the peers of a gateway that has the given fingerprint.
func (c Config) checkPeersOf(own Fingerprint) error {
	if own == (Fingerprint{}) {
		return fmt.Errorf("%w: no key", ErrConfig)
	}

	names := map[string]bool{}
	prints := map[Fingerprint]string{}
	for _, p := range c.Peers {
		if err := p.Check(); err != nil {
			return err
		}
		switch {
		case names[p.Name]:
			return fmt.Errorf("%w: two peers are named %q", ErrConfig, p.Name)
		case slices.Contains(p.Fingerprints, own):
			return fmt.Errorf("%w: peer %q has this gateway's own fingerprint; each gateway needs a key of its own",
				ErrConfig, p.Name)
		case p.Endpoint == "" && c.Listen == "":
			return fmt.Errorf("%w: peer %q has no endpoint and this gateway does not listen: neither can connect",
				ErrConfig, p.Name)
		}

		for _, f := range p.Fingerprints {
			if other, taken := prints[f]; taken && other != p.Name {
				return fmt.Errorf("%w: peers %q and %q have the same fingerprint", ErrConfig, other, p.Name)
			}
			prints[f] = p.Name
		}
		names[p.Name] = true
	}
	return nil
}
