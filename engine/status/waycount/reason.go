package waycount

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// These clauses begin a site's reason for the direct path if that reason lies with certain clients.
// A site sends its hub only the text, and a hub treats a clause that it does not know like any other reason.
// The clauses must therefore not change.
const (
	ClosesAfterLogin     = "a client closes its connection right after the broker has accepted its login"
	ClosesAfterHandshake = "a client closes its connection right after the TLS handshake"
	LoginRefused         = "the broker refuses a client's login through the tunnel"
	UpgradeForbidden     = "the server answers a client's WebSocket upgrade through the tunnel with HTTP 403"
	LoginHidden          = "a client closes its connection soon after its login, and TLS hides the broker's answer"
	LoginUnfinished      = "a client's connections through the tunnel end before it is seen to log in"
	HandshakeFails       = "a client's TLS handshakes through the tunnel fail"
	// TurnedAway is the reason only if it applies to all devices on the direct path.
	TurnedAway = "the broker turns the clients away, and none is seen to get in directly either"
)

// AdmitAddress is the remedy if a server refuses only the connections that come through the tunnel.
const AdmitAddress = "if the server admits only certain addresses, add the one that it sees through the tunnel, " +
	`which is the device's mapped address or the hub's (see "The address that the broker sees" in docs/reference/routing.md)`

const ownAddress = "give that client an address of its own, because similar clients at its address follow it"

var remedies = map[string]string{
	ClosesAfterLogin:     "if it is a health check, make it send a DISCONNECT or another request before it closes, or " + ownAddress,
	ClosesAfterHandshake: "if it is a check of the port, " + ownAddress,
	LoginRefused: "correct the client's password, or " + ownAddress +
		"; if it gets in directly, let the broker accept the address that it sees through the tunnel",
	UpgradeForbidden: AdmitAddress,
	LoginHidden: "if it is a health check, or the broker's log shows a wrong password, " +
		ownAddress + "; see docs/existing-fleet.md for other devices",
	LoginUnfinished: "correct the cause that the broker's log names, or " + ownAddress,
	HandshakeFails:  "check that the client trusts the broker's certificate, or " + ownAddress,
	TurnedAway:      "correct the cause that the broker's log names, such as a wrong password or a missing client certificate",
}

const (
	addressesBegin = " (at "
	// maxAddresses keeps a reason within the 200 bytes that a site can send, also with IPv6.
	maxAddresses = 2
)

// Reason adds the clients' addresses to a clause. Their order does not matter.
func Reason(clause string, clients []netip.Addr) string {
	if len(clients) == 0 {
		return clause
	}
	sorted := slices.SortedFunc(slices.Values(clients), netip.Addr.Compare)
	var names []string
	for _, client := range sorted[:min(len(sorted), maxAddresses)] {
		names = append(names, client.String())
	}
	list := strings.Join(names, ", ")
	if more := len(sorted) - maxAddresses; more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return clause + addressesBegin + list + ")"
}

// Clause returns a reason without the addresses that [Reason] has added.
func Clause(reason string) string {
	if clause, _, _ := strings.Cut(reason, addressesBegin); remedies[clause] != "" {
		return clause
	}
	return reason
}

// Remedy returns what the operator can do about a reason, or "" if the reason does not lie with certain clients.
func Remedy(reason string) string { return remedies[Clause(reason)] }

// IsTurnedAway reports whether a reason says that no device on the direct path is seen to get in.
func IsTurnedAway(reason string) bool { return Clause(reason) == TurnedAway }

// TunnelDown is the reason of a site whose devices use the direct path because it does not reach its hub.
const TunnelDown = "the tunnel is down"

// JoinReasons returns one reason for two groups of devices on the direct path. It prefers the first, and says that the
// devices are turned away only if that holds for both groups. A group without devices has the reason "".
func JoinReasons(first, second string) string {
	if first == "" || (IsTurnedAway(first) && second != "") {
		return second
	}
	return first
}
