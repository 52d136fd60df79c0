package ways

import "time"

// A Way is how a connection reaches an adopted server. Each costs more than the one before.
type Way uint8

// These are the ways.
const (
	AtSite    Way = iota // The site decrypts the connection.
	AtHub                // The hub decrypts it.
	Encrypted            // It crosses the tunnel as it is.
	Direct               // It passes beside the tunnel.
)

// An Outcome says what a device has got out of a connection.
type Outcome uint8

// These are the outcomes.
const (
	// Unserved says nothing about the way: the device has got no byte, or the link has failed.
	Unserved Outcome = iota
	// CutOff is like Unserved, but the link or the gateway is known to be the cause. It never ends a search.
	CutOff
	// NoHandshake means that the device's TLS handshake has failed.
	NoHandshake
	// NoLogin means that the server has turned the device away or ignored it, or that the device has broken off.
	NoLogin
	// Denied means that the server has refused the device's user name or password.
	Denied
	// Unused means that the client has left right after its TLS handshake, as a check of the port does.
	Unused
	// Refused means that the copy of the device's certificate has not got it in, or that the certificate is out of date.
	// That is the same on all ways before the last, so the device tries the last at once.
	Refused
	// Unfit means that only the last way can serve the device, because the hub will never copy its certificate.
	Unfit
	// Unclear means that the device has left after an answer that TLS hides. That may have been a refusal.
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
	// Patience is how many attempts in a row must fail before a device tries the other ways, and TrialPatience how many
	// before a trial gives a way up.
	Patience, TrialPatience int
	// SearchTimeout is how long a search waits for a way that gives the device no byte. The device then returns home.
	SearchTimeout time.Duration
}

// These are the ladders. A site does not see which way the hub takes, so Encrypted stands for the whole tunnel there.
var (
	// Hub chooses where the TLS ends. One failure may be the link's. Its ways share the link and the server, so its
	// search outlasts their outages. If it began again, the site would run out of patience first.
	Hub = Ladder{First: AtSite, Last: Encrypted, Patience: 2, TrialPatience: 1, SearchTimeout: 10 * time.Minute}
	// Site chooses the path. It lets the hub try all its ways before a device leaves the tunnel. That applies to a trial
	// too, because a restart or a renewal may have made the hub forget the device.
	Site = Ladder{First: Encrypted, Last: Direct, Patience: hubSearch, TrialPatience: hubSearch}
)

// hubSearch is how many attempts the hub needs to try all its ways.
var hubSearch = Hub.Patience + int(Hub.Last-Hub.First)

// changesAddress reports whether the server sees a device at another address on one of the ways. Only then can a search
// cure what looks like the device's own fault.
func (l Ladder) changesAddress() bool { return l.Last == Direct }

// after returns the way that a search tries next. The first follows the last.
func (l Ladder) after(w Way) Way {
	if w >= l.Last {
		return l.First
	}
	return w + 1
}
