package status

import (
	"net/netip"
	"time"
)

// A Trial is the result of one TCP connection that a gateway made to test the path to a server.
type Trial struct {
	Outcome Outcome `json:"outcome"`
	// Peer has the server in its subnets. It is empty if the server is not behind a peer.
	Peer string `json:"peer,omitempty"`
	// From lists the source addresses that were tried, the decisive one last.
	From []netip.Addr `json:"from,omitempty"`
	// Server is the address that was dialed, which differs if the gateway redirects connections.
	Server netip.AddrPort `json:"server"`
	// UDP is true if the outcome is that of a ping over UDP, which follows a failure on a port of CoAP or MQTT-SN.
	UDP   bool          `json:"udp,omitempty"`
	Took  time.Duration `json:"took"`
	Error string        `json:"error,omitempty"`
	// Denied lists the peers whose reach setting excludes a server at this end, and Permitted counts
	// the others.
	Denied    []string `json:"denied,omitempty"`
	Permitted int      `json:"permitted,omitempty"`
}

// Outcome says where a [Trial] ended.
type Outcome string

// These are the outcomes of a trial.
const (
	OutcomeConnected    Outcome = "connected"
	OutcomeNoRoute      Outcome = "no-route"      // The address is neither behind a peer nor at this end.
	OutcomePeerDown     Outcome = "peer-down"     // The tunnel to the peer is down.
	OutcomeNoSource     Outcome = "no-source"     // The gateway cannot make this connection itself.
	OutcomeDenied       Outcome = "denied"        // The peer's reach setting excludes the server.
	OutcomeRefused      Outcome = "refused"       // Nothing listens at the address.
	OutcomeLoopbackOnly Outcome = "loopback-only" // A server on this host listens only on loopback.
	OutcomeUnreachable  Outcome = "unreachable"   // A router or a firewall reported an error.
	OutcomeSilent       Outcome = "silent"        // There was no answer.
	OutcomeInconclusive Outcome = "inconclusive"  // There was no answer to a ping that the server may ignore.
)
