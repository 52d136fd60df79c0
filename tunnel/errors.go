package tunnel

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/quic-go/quic-go"

	"sheaf/tunnel/identity"
	"sheaf/tunnel/internal/admission"
	"sheaf/tunnel/internal/datagram"
	"sheaf/tunnel/internal/liveness"
	"sheaf/tunnel/peering"
)

var (
	// ErrClosed reports that the lane or the tunnel was closed at this end.
	ErrClosed = errors.New("tunnel: closed")
	// ErrReset is matched by every error that ends a lane other than a Close at
	// this end; see [ResetError] for the reason.
	ErrReset = errors.New("tunnel: lane reset")

	// ErrConfig is matched by everything that [New] finds wrong in a [Config]
	// before it opens a socket.
	ErrConfig = peering.ErrConfig
	// ErrAddress reports that an address is not of the form host:port, or cannot
	// be listened on by this machine.
	ErrAddress = peering.ErrAddress
	// ErrInUse reports that another program holds the listening port.
	ErrInUse = errors.New("tunnel: port in use")

	// ErrListen reports that the system does not let this program listen on an address.
	ErrListen = errors.New("tunnel: listen on")

	// ErrLoadKey reports that a key file cannot be opened or read.
	ErrLoadKey = identity.ErrLoadKey
	// ErrKey reports that a file holds no usable private key.
	ErrKey = identity.ErrKey
	// ErrOwner reports that a key file belongs to another user.
	ErrOwner = identity.ErrOwner

	// ErrPermissions reports that a key file can be read by others.
	ErrPermissions = identity.ErrPermissions
	// ErrFingerprint reports that a text is not a fingerprint.
	ErrFingerprint = identity.ErrFingerprint

	// ErrWrongKey reports that the gateway at the endpoint presented an
	// unexpected key.
	ErrWrongKey = errors.New("tunnel: wrong key")
	// ErrUnknownPeer reports an incoming connection with a key that is not
	// configured.
	ErrUnknownPeer = identity.ErrUnknownPeer
	// ErrRefused reports that the peer does not accept this gateway.
	ErrRefused = errors.New("tunnel: refused by the peer")
	// ErrProtocol reports that the other end does not speak this protocol.
	ErrProtocol = identity.ErrProtocol

	// ErrDatagram reports that a datagram has an invalid number, flags or size.
	ErrDatagram = datagram.ErrInvalid
)

// Reason says why an epoch or a connection ended. It travels to the other end
// over QUIC. It is an error, so that it can be given to [Lane.Reset], alone or
// wrapped.
type Reason uint32

const (
	ReasonUnknown    Reason = iota // The other end sent no reason.
	ReasonClosed                   // The owner closed it.
	ReasonShutdown                 // The gateway is shutting down.
	ReasonSuperseded               // A newer lane or connection replaced it.
	ReasonMoved                    // A preferred transport became available.
	ReasonDuplicate                // Both ends dialed, and the other connection is kept.
	ReasonProtocol                 // The other end violated the tunnel protocol.
	ReasonVersion                  // The ends have no common version.
	ReasonLost                     // The other end stopped answering.
	ReasonRestarted                // The other end no longer has the connection's state.
	ReasonStalled                  // The engine saw no progress.
	ReasonCorrupt                  // The engine found a digest mismatch.
	ReasonMalformed                // The engine could not parse a frame.
	ReasonLimit                    // A limit was exceeded.
	ReasonPath                     // The path MTU has become too small for the connection's packets.
	ReasonKey                      // The key of either end was replaced or withdrawn.
	ReasonFull                     // The listener has no memory for another peer.
	ReasonDraining                 // The listener is being taken out of service.
	ReasonUnhealthy                // The listener's health check is failing.
	ReasonStandby                  // The site uses another hub of the same group.
	ReasonRestarting               // The gateway's next process follows at once. See [Tunnel.SetRestarting].
)

var reasons = [...]string{
	"no reason given", "closed", "the gateway is shutting down", "replaced by a newer one",
	"moved to a preferred transport", "both ends dialed", "protocol violation",
	"no common version", "the peer does not answer", "the peer no longer has this connection", "stalled",
	"digest mismatch", "malformed frame", "limit exceeded", "the path MTU is too small",
	"a key was replaced or withdrawn",
	"the hub is at its memory limit", "the hub is draining", "the hub's health check is failing",
	"the site uses another hub", "the gateway is restarting",
}

// String returns a short description.
func (r Reason) String() string {
	if int64(r) < int64(len(reasons)) {
		return reasons[r]
	}
	return fmt.Sprintf("reason %d", uint32(r))
}

// Error implements error.
func (r Reason) Error() string { return r.String() }

// reasonOf returns the Reason inside err, or ReasonUnknown.
func reasonOf(err error) Reason {
	if r, ok := errors.AsType[Reason](err); ok {
		return r
	}
	return ReasonUnknown
}

// A ResetError describes why a lane ended. It matches [ErrReset].
type ResetError struct {
	Reason Reason
	Remote bool  // Remote is true if the peer ended the lane, and false if this end or the network did.
	Err    error // Err is the underlying error, or nil.
}

func (e *ResetError) Error() string {
	s := "reset here: "
	if e.Remote {
		s = "reset by the peer: "
	}
	if d, ok := errors.AsType[*Deferral](e.Err); ok {
		return s + d.Error()
	}

	s += e.Reason.String()
	if e.Err != nil && e.Err != error(e.Reason) {
		s += " (" + e.Err.Error() + ")"
	}
	return s
}

// Unwrap makes errors.Is see ErrReset, the Reason and the cause.
func (e *ResetError) Unwrap() []error { return []error{ErrReset, e.Reason, e.Err} }

// A PeerError adds the peer and the operation to an error.
type PeerError struct {
	Peer string // Peer is the configured name.
	Op   string // Op is the failed operation, such as "dial gw.example:4747".
	Err  error
}

func (e *PeerError) Error() string {
	return fmt.Sprintf("tunnel: peer %q: %s: %v", e.Peer, e.Op, e.Err)
}

// Unwrap returns the cause.
func (e *PeerError) Unwrap() error { return e.Err }

// resetOf converts the error that ended a stream or connection to a ResetError.
func resetOf(err error) *ResetError {
	if e, ok := errors.AsType[*ResetError](err); ok {
		return e
	}
	if e, ok := errors.AsType[*quic.StreamError](err); ok {
		return &ResetError{Reason: Reason(e.ErrorCode), Remote: e.Remote}
	}
	if e, ok := errors.AsType[*quic.ApplicationError](err); ok {
		if d := parseDeferral(e); d != nil {
			return &ResetError{Reason: d.Reason, Remote: e.Remote, Err: d}
		}
		if Reason(e.ErrorCode) == ReasonShutdown && e.ErrorMessage == restartPhrase {
			return &ResetError{Reason: ReasonRestarting, Remote: e.Remote}
		}
		return &ResetError{Reason: Reason(e.ErrorCode), Remote: e.Remote}
	}
	if _, ok := errors.AsType[*quic.StatelessResetError](err); ok {
		return &ResetError{Reason: ReasonRestarted, Remote: true}
	}
	if isReset(err) {
		return &ResetError{Reason: ReasonUnknown, Remote: true, Err: err}
	}
	return &ResetError{Reason: ReasonLost, Err: err}
}

// An unprovenError has ended a handshake before the other end proved the peer's key. It may come
// from a captive portal or any other server on the path, so it is never a refusal.
type unprovenError struct{ error }

func (e unprovenError) Unwrap() error { return e.error }

func isUnproven(err error) bool { return errors.As(err, new(unprovenError)) }

// errPeerBusy reports a refusal that applies to all transports. In contrast, QUIC's CONNECTION_REFUSED
// only means that the listener's table for that transport is full.
var errPeerBusy = errors.New("the peer is probably too busy for a handshake")

// dialError adds the likely cause and remedy to a handshake error.
func dialError(err error, own Fingerprint) error {
	const portalHint = "check for a captive portal or a proxy on the path"
	refused := func() error {
		if isUnproven(err) {
			return err
		}
		return fmt.Errorf("%w: it does not know this gateway's key; its configuration needs the fingerprint %v",
			ErrRefused, own)
	}
	noALPN := func() error {
		return unprovenError{fmt.Errorf("%w: %w: it does not speak %q; %s, and otherwise upgrade the older gateway",
			ErrProtocol, ReasonVersion, identity.ALPN, portalHint)}
	}

	switch {
	case errors.Is(err, ErrProtocol) && isUnproven(err):
		return fmt.Errorf("%w; %s", err, portalHint)
	case errors.Is(err, ErrWrongKey), errors.Is(err, ErrRefused), errors.Is(err, ErrProtocol):
		return err
	}

	if e, ok := errors.AsType[*quic.TransportError](err); ok && e.Remote && e.ErrorCode == quic.ConnectionRefused {
		return fmt.Errorf("%w there: %w", admission.ErrBusy, err)
	}

	switch cmp.Or(quicAlert(err), tcpAlert(err)) {
	case alertBadCertificate:
		return refused()
	case alertNoALPN:
		return noALPN()
	case alertInternalError: // crypto/tls sends this alert when the listener refuses a ClientHello.
		return fmt.Errorf("%w: %w", errPeerBusy, err)
	}

	if e, ok := errors.AsType[*quic.ApplicationError](err); ok && e.Remote {
		if d := parseDeferral(e); d != nil {
			return d
		}
		return fmt.Errorf("%w: %w", ErrRefused, Reason(e.ErrorCode))
	}
	return err
}

// isRefusal reports whether the authenticated peer rejected the connection, so
// that a retry would fail too.
func isRefusal(err error) bool {
	switch reasonOf(err) {
	case ReasonShutdown, ReasonLost, ReasonKey, ReasonDuplicate, ReasonSuperseded, ReasonLimit:
		return false
	}
	return !isUnproven(err) && (errors.Is(err, ErrRefused) || errors.Is(err, ErrProtocol))
}

func isTimeout(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}

// causeOf classifies the end of a connection for the state machine.
func causeOf(err error) liveness.Cause {
	e, ok := errors.AsType[*ResetError](err)
	switch {
	case ok && (e.Reason == ReasonShutdown || e.Reason == ReasonRestarting):
		return liveness.Stopped
	case ok && e.Reason == ReasonLost:
		return liveness.Gone
	case ok && e.Reason == ReasonSuperseded && e.Remote:
		return liveness.Replaced
	case ok && e.Reason == ReasonRestarted:
		return liveness.Restarted
	}
	return liveness.Reset
}

// TLS alerts (RFC 8446 section 6, RFC 7301 section 3.2).
const (
	alertBadCertificate tls.AlertError = 42
	alertInternalError  tls.AlertError = 80
	alertNoALPN         tls.AlertError = 120
)

// quicAlert returns the alert with which the other end ended a QUIC handshake, or 0.
func quicAlert(err error) tls.AlertError {
	e, ok := errors.AsType[*quic.TransportError](err)
	if !ok || !e.Remote || !e.ErrorCode.IsCryptoError() {
		return 0
	}
	return tls.AlertError(e.ErrorCode & 0xff)
}

// tcpAlert returns the alert with which the other end aborted a TLS handshake
// over TCP, or 0 if it is none of those above. crypto/tls uses an unexported
// type for received alerts, so only their text identifies them.
// TestAlertsOverTCP checks that text.
func tcpAlert(err error) tls.AlertError {
	e, ok := errors.AsType[*net.OpError](err)
	if !ok || e.Op != "remote error" {
		return 0
	}

	for _, alert := range []tls.AlertError{alertBadCertificate, alertInternalError, alertNoALPN} {
		if e.Err.Error() == alert.Error() {
			return alert
		}
	}
	return 0
}
