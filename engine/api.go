package engine

import (
	"context"
	"net/netip"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/control"
	"sheaf/engine/fleet/refusal"
	"sheaf/engine/host/vm"
	"sheaf/engine/lane"
	"sheaf/engine/limit"
	"sheaf/engine/limit/tablesize"
	"sheaf/engine/preflight"
	"sheaf/engine/routing/routes"
	"sheaf/engine/status"
	"sheaf/engine/wire"
	"sheaf/tunnel"
)

// This file offers other programs the types and functions that are implemented in other packages.

// These types make up the configuration. Package [sheaf/engine/config] documents their fields.
type (
	// Config is a gateway's configuration file. For its fields and methods, and those of the types
	// below, see [config.Config] or run "go doc sheaf/engine/config Config".
	// docs/reference/configuration.md describes every key.
	Config = config.Config
	// Peer is a [[peer]] table, which describes another gateway.
	Peer = config.Peer
	// Forward is a [[forward]] table.
	Forward = config.Forward
	// Terminate is the [terminate] table.
	Terminate = config.Terminate
	// Duration is a duration that records whether it was set.
	Duration = config.Duration
	// Prefixes is a list of prefixes.
	Prefixes = config.Prefixes
	// Fingerprints holds a peer's current key fingerprint and, optionally, its next one.
	Fingerprints = config.Fingerprints
)

// LoadConfig reads and validates a configuration file. Relative paths in it are resolved
// against its directory. A file that other users can write to is refused.
func LoadConfig(path string) (*Config, error) { return config.Load(path) }

// Check returns the error with which [New] would fail on this host, and warnings about settings that
// cannot work. Call [Config.Inspect] first. Check binds the configured sockets briefly, but contacts
// no peer and changes no route.
//
// What the gateway holds while it is running counts as free. A missing permission is only a warning,
// because the gateway may run as another user.
//
// If the running gateway is of another release, Check also fails if this one could not talk to one of its peers.
// It also connects to the configured servers on loopback, and fails if one of them admits only local clients.
func Check(ctx context.Context, cfg *Config) (warnings []string, err error) {
	return preflight.Check(ctx, cfg)
}

// SaveRoute adds a route to its peer's allowed list in a configuration file. Comments and
// formatting are preserved.
func SaveRoute(path string, r status.Route) error { return configedit.AddRoute(path, r) }

// ForgetRoute removes a route from a configuration file. A peer's last route cannot be removed.
func ForgetRoute(path string, r status.Route) error { return configedit.RemoveRoute(path, r) }

// SavePort writes a VM port to a configuration file or a port directory.
func SavePort(path string, p *config.VMPort) error { return configedit.AddPort(path, p) }

// ForgetPort removes a VM port from a configuration file or a port directory.
func ForgetPort(path, name string) error { return configedit.RemovePort(path, name) }

// FallbackMetric returns the metric of a gateway's fallback routes. It loses to ordinary routes, and
// includes 24 bits of the fingerprint so that each gateway recognises its own.
func FallbackMetric(own tunnel.Fingerprint) uint32 { return refusal.Metric(own) }

// RefusedSubnet is a subnet without a peer whose packets the host refuses. For its fields, see
// [status.RefusedSubnet].
type RefusedSubnet = status.RefusedSubnet

// Refuse installs the fallback routes of a gateway that is not running yet, so that nothing leaves
// unencrypted while the host boots. It returns their prefixes, which are the peers' subnets, the
// [Gateway.RefusedSubnets], and the private addresses of the adopted servers whose ports it blocks. Of a hub's routes,
// it includes only those that the site has accepted. It does nothing unless the configuration has a [tun] table whose
// fallback is "refuse".
func Refuse(cfg *Config) ([]netip.Prefix, error) { return routes.Refuse(cfg) }

// Down removes the fallback routes that a gateway leaves behind, and returns their prefixes. It also
// deletes the record of removed subnets. A running gateway installs the routes again. If another
// configuration in the same directory has the same key, the routes that only it needs stay.
func Down(cfg *Config) ([]netip.Prefix, error) { return routes.Down(cfg) }

// Status is a snapshot of a gateway. For its fields, see [status.Gateway] or run
// "go doc sheaf/engine/status Gateway".
type Status = status.Gateway

// Received counts what a lane has decoded. See [lane.Received].
type Received = lane.Received

// These errors explain why an epoch ended or did not begin.
var (
	// ErrStall means that the peer stopped making progress.
	ErrStall = lane.ErrStall
	// ErrPath means that the transport's packets exceeded the path MTU.
	ErrPath = lane.ErrPath
	// ErrPeer matches the errors that the peer caused.
	ErrPeer = lane.ErrPeer
	// ErrOwn matches internal errors. They end the epoch but not the gateway.
	ErrOwn = lane.ErrOwn
	// ErrSilent means that the peer opened a lane and sent no Hello.
	ErrSilent = lane.ErrSilent
	// ErrNoHello means that the peer closed a lane without a Hello or a reason.
	ErrNoHello = lane.ErrNoHello
	// ErrMemory matches the error of an epoch that was ended to free memory.
	ErrMemory = limit.ErrMemory
)

// Handshake checks that the program at the other end of a new lane is compatible. The
// error is a [wire.VersionError], matches [wire.ErrHello], [ErrNoHello] or [ErrSilent],
// or is the lane's own. The lane cannot be used afterwards.
func Handshake(l *tunnel.Lane) error { return lane.Handshake(l) }

// CauseOf classifies an error from the tunnel or from [Handshake].
func CauseOf(err error) status.Cause { return lane.CauseOf(err) }

// Limits returns the table sizes that a gateway proposes for a lane, given the peer's
// memory budget in bytes or 0 for the default.
func Limits(budget int64, class tunnel.Class) wire.Limits { return tablesize.Limits(budget, class) }

// Client talks to a running gateway through its control socket. For its methods, see
// [control.Client] or run "go doc sheaf/engine/control Client".
type Client = control.Client

// NewClient returns a Client for the control socket at path.
func NewClient(path string) *Client { return control.NewClient(path) }

// ErrPort reports that a VM port cannot be added or removed.
var ErrPort = vm.ErrPort
