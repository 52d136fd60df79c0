package ways

import "time"

// A Way is how a connection reaches an adopted server. Each costs more than the one before.
type Way uint8

// These are the ways.
const (
	AtSite    Way = iota // The site decrypts the connection.
	AtHub                // The hub decrypts the connection.
	Encrypted            // The connection crosses the tunnel without being decrypted.
	Direct               // The connection bypasses the tunnel.
)

// An Outcome says whether a device could use a connection, and if not, at which step it failed.
type Outcome uint8

// These are the outcomes.
const (
	// Unserved means that the device has received no byte, or that the link has failed. It says nothing about the way.
	Unserved Outcome = iota
	// CutOff is like Unserved, but the link or the gateway is known to be the cause. It never ends a search.
	CutOff
	// NoHandshake means that the device's TLS handshake has failed.
	NoHandshake
	// NoLogin means that the server has refused or ignored the login, or that the device has disconnected during the login.
	NoLogin
	// Denied means that the server has refused the device's user name or password.
	Denied
	// Unused means that the client has left right after its TLS handshake, as a check of the port does.
	Unused
	// Refused means that the login with the copy of the device's certificate has failed, or that the certificate is out of
	// date. All ways before the last would fail for the same reason, so the device tries the last way at once.
	Refused
	// Unfit means that only the last way can serve the device, because the hub will never copy its certificate.
	Unfit
	// Unclear means that the device has disconnected after an encrypted answer, which may have been a refusal.
	Unclear
	// Used means that the device could use the connection.
	Used
)

func (o Outcome) isFailure() bool { return o >= NoHandshake && o <= Unfit }

// isOwnFault reports whether a failure is likely to be the same on every way.
func (o Outcome) isOwnFault() bool { return o == Denied || o == Unused }

// A Ladder lists the ways between which one gateway chooses.
type Ladder struct {
	First, Last Way
	// FailureLimit limits the consecutive failed attempts on a device's home way. At the limit, the device tries the other ways.
	FailureLimit int
	// TrialFailureLimit is the number of failed attempts after which a trial abandons a way.
	TrialFailureLimit int
	// SearchTimeout is how long a search stays on a way on which the device receives no byte. The device then returns to its
	// home way.
	SearchTimeout time.Duration
	// MayHoldLast is set if a repeated search may stay on the last way for a while, although the attempts fail there.
	MayHoldLast bool
}

// These are the ladders. A site does not see which way the hub takes, so Encrypted stands for the whole tunnel there.
var (
	// Hub chooses where the TLS ends. It allows two failures, because the link may cause a single one. All its ways use the
	// same link and server, so a search continues after an outage of either. If the search started over, the site would
	// reach its own failure limit before the hub had tried every way.
	Hub = Ladder{
		First: AtSite, Last: Encrypted, FailureLimit: 2, TrialFailureLimit: 1, SearchTimeout: 10 * time.Minute, MayHoldLast: true,
	}
	// Site chooses the path. It lets the hub try all its ways before a device leaves the tunnel. That applies to a trial
	// too, because a restart or a renewal may have made the hub forget the device. It never holds the direct path, where a
	// device's neighbours open needless connections.
	Site = Ladder{First: Encrypted, Last: Direct, FailureLimit: hubSearch, TrialFailureLimit: hubSearch}
)

// hubSearch is how many attempts the hub needs to try all its ways.
var hubSearch = Hub.FailureLimit + int(Hub.Last-Hub.First)

// changesAddress reports whether the server sees a different source address on one of the ways. Only then can a search fix a
// failure that looks like the device's own fault.
func (l Ladder) changesAddress() bool { return l.Last == Direct }

// after returns the way that a search tries next. The first follows the last.
func (l Ladder) after(w Way) Way {
	if w >= l.Last {
		return l.First
	}
	return w + 1
}
