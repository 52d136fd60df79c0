package pathrace

import (
	"sheaf/engine/status/waycount"
	"sheaf/engine/ways"
	"sheaf/engine/ways/dialogue"
)

// A Cause says why a connection has not used the tunnel.
type Cause uint8

// These are the causes.
const (
	CauseNone        Cause = iota
	CauseOutage            // The tunnel was down.
	CauseSilent            // The server has not answered through the tunnel.
	CauseRefused           // The server or the hub has refused the connection.
	CauseUnreachable       // The hub has no route to the server.
	CauseClosed            // The server has accepted the connection, and closed it without a byte.
	CauseFull              // The site has no memory for the tunnel's leg.

	// The remaining causes lie with a client. If several apply, the status names the first.

	CauseLeft      // The device closes its connection right after the server has accepted its login.
	CauseDenied    // The server refuses the device's user name or password through the tunnel.
	CauseForbidden // The server answers the device's WebSocket upgrade through the tunnel with the status 403.
	CauseUnused    // The device closes its connection right after the TLS handshake.
	CauseHandshake // The device's TLS handshakes fail through the tunnel.
	CauseLogin     // The server answers through the tunnel, but the device is not seen to log in.
	CauseHidden    // The device leaves soon after an encrypted login.
)

var causeTexts = [...]string{
	CauseOutage:      "the tunnel was down",
	CauseSilent:      "connections through the tunnel get no answer",
	CauseRefused:     "connections through the tunnel are refused",
	CauseUnreachable: "connections through the tunnel cannot reach it",
	CauseClosed:      "connections through the tunnel are closed without an answer",
	CauseFull:        "the site has no memory for more connections through the tunnel",
	CauseLeft:        waycount.ClosesAfterLogin,
	CauseDenied:      waycount.LoginRefused,
	CauseForbidden:   waycount.UpgradeForbidden,
	CauseUnused:      waycount.ClosesAfterHandshake,
	CauseHandshake:   waycount.HandshakeFails,
	CauseLogin:       waycount.LoginUnfinished,
	CauseHidden:      waycount.LoginHidden,
}

// String returns a clause that can follow "because".
func (c Cause) String() string { return causeTexts[c] }

// liesWithClient reports whether a cause is seen in the logins of certain clients.
func (c Cause) liesWithClient() bool { return c >= CauseLeft }

// mayBeHarmless reports whether a client that works in the tunnel can give rise to a cause.
func (c Cause) mayBeHarmless() bool { return c == CauseLeft || c == CauseUnused || c == CauseHidden }

// causeOfLogin describes an attempt through the tunnel that was not seen to work.
func causeOfLogin(o ways.Outcome, seen dialogue.Evidence) Cause {
	switch {
	case o == ways.NoHandshake:
		return CauseHandshake
	case o == ways.Forbidden:
		return CauseForbidden
	case seen.Sign == dialogue.SignAccepted:
		return CauseLeft
	case seen.Sign == dialogue.SignRefused && o == ways.Denied:
		return CauseDenied
	case seen.Sign == dialogue.SignRefused, seen.Sign == dialogue.SignUnanswered:
		return CauseLogin
	case o == ways.Unused:
		return CauseUnused
	case o == ways.Unclear, seen.Sign != dialogue.SignNone:
		return CauseHidden
	}
	return CauseLogin
}
