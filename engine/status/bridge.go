package status

// Bridge describes the bridge that sheaf bridge has installed beside this gateway.
type Bridge struct {
	// Port is the port on the loopback address at which the site's mosquitto connects to the gateway.
	Port uint16 `json:"port,omitempty"`
	// Relaying is true while the gateway has a TCP connection to the central broker for the bridge.
	Relaying bool `json:"relaying"`
	// Condition is empty if nothing is known to be wrong.
	Condition BridgeCondition `json:"condition,omitempty"`
	// Dropped counts the messages that the gateway has dropped, because the receiving broker would refuse their size.
	Dropped uint64 `json:"dropped"`
	// Fault says why the gateway cannot serve the bridge.
	Fault string `json:"fault,omitempty"`
}

// A BridgeCondition says why a bridge does not deliver.
type BridgeCondition string

// These are the conditions of a bridge.
const (
	BridgeStalled      BridgeCondition = "stalled"      // It is connected, but does not send what the site's broker has accepted.
	BridgeDisconnected BridgeCondition = "disconnected" // It is not connected, although the tunnel is up.
	BridgeSilent       BridgeCondition = "silent"       // The site's broker does not connect to the gateway.
	BridgeDropping     BridgeCondition = "dropping"     // A message was dropped for its size, and that is [Recent].
)
