package status

import (
	"net/netip"
	"time"
)

// A Client is what a broker has answered to one client, as far as the traffic through the tunnel shows it.
// Connections from one address that have no MQTT identifier are one client.
// A client is listed while it is connected, and for [Recent] afterwards.
type Client struct {
	Address netip.Addr     `json:"address"`
	Server  netip.AddrPort `json:"server"`
	// ID is the MQTT client identifier, cut to 128 bytes. It is empty in other protocols, if the client sent none, or if
	// its CONNECT was not seen. The client chooses it, so it must be escaped for display.
	ID string `json:"id,omitempty"`
	// Login is the result of the latest attempt that has one, and Age is the time since that result.
	Login Login         `json:"login"`
	Age   time.Duration `json:"age_ns"`
	// Connected is true while a connection that the broker has accepted is open.
	Connected bool `json:"connected"`
	// Acknowledged counts the MQTT messages that the broker has accepted with a PUBACK or PUBREC.
	// Unacknowledged counts those whose acknowledgement is overdue.
	Acknowledged   uint64 `json:"acknowledged"`
	Unacknowledged int    `json:"unacknowledged"`
	// Problem says what is wrong, and Fix what to do about it. Both are empty if nothing is known to be
	// wrong. Their wording may change.
	Problem string `json:"problem,omitempty"`
	Fix     string `json:"fix,omitempty"`
	// Commands lists the commands within Problem and Fix, as [Verdict.Commands] does.
	Commands *[]Command `json:"commands,omitempty"`
}

// A Login says what became of a client's attempt to log in to a broker.
type Login string

// These are the results of a login.
const (
	LoginPending    Login = "pending"    // The answer is not due yet.
	LoginAccepted   Login = "accepted"   // The broker has let the client in.
	LoginRefused    Login = "refused"    // The broker has sent a refusal.
	LoginClosed     Login = "closed"     // The broker has closed the connection without an answer.
	LoginUnanswered Login = "unanswered" // The answer is overdue.
	LoginUnseen     Login = "unseen"     // The connection is encrypted, has an unknown protocol, or has ended early.
)
