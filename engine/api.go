package engine

import (
	"time"

	"sheaf/engine/config"
	"sheaf/engine/control"
	"sheaf/engine/internal/datapath/lane"
	"sheaf/engine/internal/datapath/lanestatus"
	"sheaf/engine/internal/datapath/limit"
	"sheaf/engine/internal/datapath/vm"
	"sheaf/engine/status"
	"sheaf/engine/wire"
	"sheaf/internal/store/configedit"
	"sheaf/tunnel"
)

// This file exports the types and functions that are implemented in other packages.

// These types make up the configuration. Package [sheaf/engine/config] documents their fields.
type (
	// Config is a gateway's configuration file. For its fields and methods, and those of the types
	// below, see [config.Config] or run "go doc sheaf/engine/config Config".
	// docs/reference/configuration.md describes every key.
	Config = config.Config
	// TUN is the [tun] table.
	TUN = config.TUN
	// Health is the [health] table.
	Health = config.Health
	// Peer is a [[peer]] table, which describes another gateway.
	Peer = config.Peer
	// Forward is a [[forward]] table.
	Forward = config.Forward
	// Terminate is the [terminate] table.
	Terminate = config.Terminate
	// TLS is a [[tls]] table.
	TLS = config.TLS
	// Upstream is an [[upstream]] table.
	Upstream = config.Upstream
	// VM is the [vm] table.
	VM = config.VM
	// VMPort is a [[vm.port]] table, which connects one virtual machine.
	VMPort = config.VMPort
	// Queue is the [queue] table.
	Queue = config.Queue
	// Rate is the [rate] table, or the rate limits of one peer.
	Rate = config.Rate
	// Memory is the [memory] table.
	Memory = config.Memory
	// Duration is a duration that records whether it was set.
	Duration = config.Duration
	// Prefix is an IP prefix or a single address.
	Prefix = config.Prefix
	// Prefixes is a list of prefixes.
	Prefixes = config.Prefixes
	// Fingerprints holds a peer's current key fingerprint and, optionally, its next one.
	Fingerprints = config.Fingerprints
	// Resolvers is a list of DNS servers.
	Resolvers = config.Resolvers
	// Profile selects defaults for the keys that trade latency for bandwidth.
	Profile = config.Profile
	// Times holds the values that a profile controls.
	Times = config.Times
	// Need is a path that the gateway opens after it has dropped its privileges.
	Need = config.Need
	// PortFault is a problem that [InspectPorts] found.
	PortFault = config.PortFault
)

// These are the values of the profile key.
const (
	ProfileDefault = config.ProfileDefault
	ProfileMetered = config.ProfileMetered
)

// These are the kinds of VM port.
const (
	KindVhostUser = config.KindVhostUser
	KindStream    = config.KindStream
	KindDgram     = config.KindDgram
	KindPasst     = config.KindPasst
	KindVsock     = config.KindVsock
)

// These paths are used unless the configuration names others.
const (
	DefaultControl   = config.DefaultControl
	DefaultMonthFile = config.DefaultMonthFile
)

// These are size limits in bytes.
const (
	MaxSocketPath    = config.MaxSocketPath
	MaxConfigSize    = config.MaxFileSize
	MaxPortFileSize  = config.MaxPortFileSize
	MaxTokenFileSize = config.MaxTokenFileSize
)

// PortKinds lists the kinds of VM port.
var PortKinds = config.PortKinds

// ErrConfig is wrapped by every error that reports an invalid configuration.
var ErrConfig = config.ErrConfig

// LoadConfig reads and validates a configuration file. Relative paths in it are resolved
// against its directory. A file that other users can write to is refused.
func LoadConfig(path string) (*Config, error) { return config.Load(path) }

// DefaultControlPath returns [DefaultControl], or its equivalent under /var/run if there is no /run.
func DefaultControlPath() string { return config.DefaultControlPath() }

// ReadControlPath returns the control socket that a configuration file selects, without validating
// its other keys.
func ReadControlPath(path string) (string, error) { return config.ReadControlPath(path) }

// ParseConfig parses and validates a configuration. Unlike [LoadConfig], it accepts port 0
// in listen, for programs that ask the gateway which port it was given.
func ParseConfig(b []byte) (*Config, error) { return config.Parse(b) }

// Locate adds the file name and line number to an error from [Config.Inspect].
func Locate(path string, err error) error { return config.Locate(path, err) }

// SaveRoute adds a route to its peer's allowed list in a configuration file. Comments and
// formatting are preserved.
func SaveRoute(path string, r Route) error { return configedit.AddRoute(path, r) }

// ForgetRoute removes a route from a configuration file. A peer's last route cannot be removed.
func ForgetRoute(path string, r Route) error { return configedit.RemoveRoute(path, r) }

// SavePort writes a VM port to a configuration file or a port directory.
func SavePort(path string, p *VMPort) error { return configedit.AddPort(path, p) }

// ForgetPort removes a VM port from a configuration file or a port directory.
func ForgetPort(path, name string) error { return configedit.RemovePort(path, name) }

// LoadPort reads and validates one file of the VM port directory.
func LoadPort(path string) (VMPort, error) { return config.LoadPort(path) }

// InspectPorts returns the VM ports that a gateway would start with, and their problems.
func InspectPorts(cfg *Config) ([]VMPort, []*PortFault) { return config.InspectPorts(cfg) }

// InspectTLSServer loads the files of a [[tls]] table and returns when its certificate expires.
func InspectTLSServer(t *TLS) (until time.Time, err error) { return config.InspectTLSServer(t) }

// Status is a snapshot of a gateway. For its fields, see [status.Gateway] or run
// "go doc sheaf/engine/status Gateway".
type Status = status.Gateway

// These types make up the result of [Gateway.Status], [Gateway.Ping] and [Gateway.Routes].
// Package [sheaf/engine/status] documents their fields.
type (
	About           = status.About
	Cause           = status.Cause
	DatagramStatus  = status.Datagrams
	DeviceLosses    = status.DeviceLosses
	DeviceStatus    = status.Device
	EpochEnd        = status.EpochEnd
	EventStatus     = status.Event
	GuestsStatus    = status.Guests
	KeyLogStatus    = status.KeyLog
	LanePing        = status.LanePing
	LaneStatus      = status.Lane
	LinkBytes       = status.LinkBytes
	LinkTotal       = status.LinkTotal
	MemoryStatus    = status.Memory
	MessageKind     = status.MessageKind
	MonthCost       = status.MonthCost
	MonthStatus     = status.Month
	PeerMemory      = status.PeerMemory
	PeerStatus      = status.Peer
	PeerSummary     = status.PeerSummary
	Ping            = status.Ping
	PortStatus      = status.Port
	Refusals        = status.Refusals
	RefusedPacket   = status.RefusedPacket
	Route           = status.Route
	SecretsStatus   = status.Secrets
	SilentHost      = status.SilentHost
	Symptoms        = status.Symptoms
	TLSServerStatus = status.TLSServer
	TLSStatus       = status.TLS
	UpstreamStatus  = status.Upstream
	Traffic         = status.Traffic
	Unsaved         = status.Unsaved
	WhereTotal      = status.WhereTotal
)

// These constants classify why a peer is down.
const (
	CauseOlder    = status.CauseOlder
	CauseNewer    = status.CauseNewer
	CauseVersion  = status.CauseVersion
	CauseKey      = status.CauseKey
	CauseRefused  = status.CauseRefused
	CauseProtocol = status.CauseProtocol
	CauseLimit    = status.CauseLimit
	CauseClosed   = status.CauseClosed
	CauseRoute    = status.CauseRoute
	CauseName     = status.CauseName
	CauseReplaced = status.CauseReplaced
)

// These losses are normal for a healthy guest.
const (
	LossGroup = status.LossGroup
	LossLocal = status.LossLocal
)

type (
	// A Trial is the result of [Gateway.Try].
	Trial = status.Trial
	// Outcome says where a [Trial] ended.
	Outcome = status.Outcome
)

// These are the outcomes of a [Trial].
const (
	OutcomeConnected    = status.OutcomeConnected
	OutcomeNoRoute      = status.OutcomeNoRoute
	OutcomePeerDown     = status.OutcomePeerDown
	OutcomeNoSource     = status.OutcomeNoSource
	OutcomeDenied       = status.OutcomeDenied
	OutcomeRefused      = status.OutcomeRefused
	OutcomeLoopbackOnly = status.OutcomeLoopbackOnly
	OutcomeUnreachable  = status.OutcomeUnreachable
	OutcomeSilent       = status.OutcomeSilent
)

// Recent is how long a symptom is reported after it was last seen.
const Recent = status.Recent

// Received counts what a lane has decoded, in the uint64 fields Packets, Bytes, Frames and BytesFrames.
type Received = lanestatus.Received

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
func CauseOf(err error) Cause { return lane.CauseOf(err) }

// Limits returns the table sizes that a gateway proposes for a lane, given the peer's
// memory budget in bytes or 0 for the default.
func Limits(budget int64, class tunnel.Class) wire.Limits { return limit.Limits(budget, class) }

// Client talks to a running gateway through its control socket. For its methods, see
// [control.Client] or run "go doc sheaf/engine/control Client".
type Client = control.Client

// These types select what a [Client] asks for.
type (
	// Selection limits the peers of a status snapshot.
	Selection = status.Selection
	// PeerQuery searches and sorts the peers.
	PeerQuery = status.PeerQuery
	// PeerList is the result of a PeerQuery.
	PeerList = status.PeerList
	// FleetBill is the sum of the peers' bills for one month.
	FleetBill = status.FleetBill
)

// These lists hold the states and sort keys that a [PeerQuery] accepts.
var (
	PeerStates   = status.PeerStates
	PeerSortKeys = status.PeerSortKeys
)

// NewClient returns a Client for the control socket at path.
func NewClient(path string) *Client { return control.NewClient(path) }

var (
	// ErrControl reports that the control socket cannot be opened or trusted.
	ErrControl = control.ErrControl
	// ErrNotRunning reports that nothing answers at the control socket.
	ErrNotRunning = control.ErrNotRunning
	// ErrPort reports that a VM port cannot be added or removed.
	ErrPort = vm.ErrPort
)

// StateRemoved is the state of a former peer that is listed for its bill.
const StateRemoved = status.StateRemoved
