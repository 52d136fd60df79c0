package status

import "time"

// Bridge describes the bridge that sheaf bridge has installed beside this gateway.
type Bridge struct {
	// Port is the port on the loopback address at which the site's mosquitto connects to the gateway.
	Port uint16 `json:"port,omitempty"`
	// Relaying is true while the gateway has a TCP connection to the central broker for the bridge.
	Relaying bool `json:"relaying"`
	// Condition is empty if nothing is known to be wrong. Problem and Fix explain it.
	Condition BridgeCondition `json:"condition,omitempty"`
	Problem   string          `json:"problem,omitempty"`
	Fix       string          `json:"fix,omitempty"`
	// Commands lists the commands within Fix, as [Verdict.Commands] does.
	Commands *[]Command `json:"commands,omitempty"`
	// Waiting is the age of the oldest message that is known to await the central broker's acknowledgement.
	Waiting time.Duration `json:"waiting_ns,omitempty"`
	// Accepted counts the messages that the site's broker has accepted in the last AcceptedIn. Both are set only if the
	// gateway cannot see the bridge's connection. A longer queue then holds a message that is overdue.
	Accepted   int           `json:"accepted,omitempty"`
	AcceptedIn time.Duration `json:"accepted_in_ns,omitempty"`
	// Inflight is zero unless the gateway relays a connection that the central broker has accepted.
	Inflight BridgeInflight `json:"inflight,omitzero"`
	// Dropped counts the messages that were dropped, because the receiving broker has refused them, or would have.
	// It includes the devices' retained messages that were discarded because they equal an earlier command.
	Dropped uint64 `json:"dropped"`
	// Refusal is the cause of [BridgeDropping] or [BridgeRefused].
	Refusal BridgeRefusal `json:"refusal,omitzero"`
	// GuardsCommands is true if the gateway keeps the site's copies of retained commands from returning to the central
	// broker, also after a restart.
	GuardsCommands bool `json:"guards_commands,omitempty"`
	// Fault says why the gateway cannot serve the bridge.
	Fault string `json:"fault,omitempty"`
}

// BridgeInflight describes the limit on a bridge's messages in flight.
type BridgeInflight struct {
	Limit uint16 `json:"limit"`
	// IsCentral is true if the central broker has set the limit, and false if the site has.
	IsCentral bool `json:"central"`
	// Needed is a limit with which the bridge would keep up. It is 0 unless Limit is the cause of [BridgeBehind].
	Needed uint16 `json:"needed,omitempty"`
}

// A BridgeRefusal describes a message or a subscription that one of a bridge's brokers does not accept.
type BridgeRefusal struct {
	// Code is a reason code of MQTT 5.
	Code uint8 `json:"code"`
	// Topic is the start of the message's topic, or of the subscription's filter.
	Topic string `json:"topic"`
	// IsCommand is true if the site's broker has refused a message, and false if the central
	// broker has refused something.
	IsCommand      bool `json:"command,omitempty"`
	IsSubscription bool `json:"subscription,omitempty"`
}

// A BridgeCondition says why a bridge does not deliver.
type BridgeCondition string

// These are the conditions of a bridge.
const (
	// The bridge is connected, but does not send what the site's broker has accepted.
	BridgeStalled      BridgeCondition = "stalled"
	BridgeDisconnected BridgeCondition = "disconnected" // It is not connected, although the tunnel is up.
	BridgeSilent       BridgeCondition = "silent"       // The site's broker does not connect to the gateway.
	BridgeDropping     BridgeCondition = "dropping"     // A message was dropped for its size, and that is [Recent].
	BridgeBehind       BridgeCondition = "behind"       // It sends, but its oldest message has waited too long.
	// A broker refuses a subscription or QoS 1, or has ended the connection at a message.
	BridgeRefused BridgeCondition = "refused"
)
