package ways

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
	// NoHandshake means that the device's TLS handshake has failed.
	NoHandshake
	// Denied means that the server has refused the device's user name or password.
	Denied
	// Unused means that the client has left right after its TLS handshake. A check of the port does that, and so does a
	// device that rejects the certificate.
	Unused
	// NoLogin means that the server has refused or ignored the login, or that the device
	// has disconnected during the login.
	NoLogin
	// Forbidden is like NoLogin, for a server that has answered a WebSocket upgrade with the status 403.
	Forbidden
	// Refused means that the login with the copy of the device's certificate has failed,
	// or that the certificate is out of date.
	Refused
	// Unfit means that the hub will never copy the device's certificate.
	Unfit
	// Unclear means that the device has disconnected soon after an encrypted login, which may have failed.
	Unclear
	// Used means that the device could use the connection.
	Used
)

// The outcomes from NoHandshake to lastOwnFault are likely to be the same on every way.
const lastOwnFault = Unused

func (o Outcome) isOwnFault() bool { return o >= NoHandshake && o <= lastOwnFault }

// hasWorked reports whether an outcome counts as a success. Only the fallback gets the benefit of the doubt.
func (o Outcome) hasWorked(isFallback bool) bool { return o == Used || (o == Unclear && isFallback) }

// isCertain reports whether a second attempt on the cheap way would fail too.
func (o Outcome) isCertain() bool { return o == Refused || o == Unfit }

// A Policy has the two ways between which one gateway chooses, and the limits of its breakers.
type Policy struct {
	Cheap, Fallback Way
	// Limit is the number of failures in a row after which a device leaves a way.
	// TrialLimit replaces it during a trial.
	Limit, TrialLimit int
	// SharesExcuses is set if the fallback gets some of the time for which a fault is excused.
	// A broken program would otherwise use up every attempt on the fallback, and keep out a program that looks the
	// same and fails alike only on the cheap way.
	SharesExcuses bool
}

// These are the policies.
var (
	// Hub chooses whether the TLS is decrypted, so AtSite stands for AtHub too. It allows two failures,
	// because the link may cause a single one.
	Hub = Policy{Cheap: AtSite, Fallback: Encrypted, Limit: 2, TrialLimit: 1, SharesExcuses: true}
	// Site chooses the path. It does not see which way the hub takes, so Encrypted stands for the whole tunnel. Its
	// limits leave room for one attempt on the hub's fallback, also if a restart has made the hub forget the device.
	Site = Policy{Cheap: Encrypted, Fallback: Direct, Limit: Hub.Limit + 1, TrialLimit: Hub.Limit + 1}
)
