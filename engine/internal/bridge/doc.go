// Package bridge serves the mosquitto that stores and forwards a site's messages. That broker opens up to two
// connections to a port on the loopback address, which sheaf bridge has named in a stored record.
//
//		             +-- bridge --> relay --> central broker
//		mosquitto ---+
//		             +-- watch ---> judge --> status, and a note to the hub
//
//	 1. The relay passes the bridge's packets on, and supplies what mosquitto's bridge lacks (relay.go).
//	 2. On the watch, mosquitto copies each message that its bridge must forward (watch.go).
//	 3. The judge compares those with the central broker's acknowledgements. It has no clock or I/O (judge.go).
//
// # What the relay changes
//
// The relay's rule is that MQTT 5 must deliver whatever MQTT 3.1.1 does, and that no message or filter stops the others.
//
//   - It asks the central broker to keep the session, which mosquitto 2.0 cannot do in MQTT 5. It turns topic aliases off (login.go).
//   - It keeps to the central broker's limit on messages in flight, which mosquitto 2.0.12 and earlier exceed (flight.go).
//     Acknowledgements and pings overtake the messages that wait for room (backlog.go), whose expiry keeps running.
//   - It reduces each answer to success or failure, because brokers close the connection at codes that they do not expect.
//   - It adapts a request to the receiving broker's features, or refuses it (requests.go). It also refuses one at which that
//     broker has twice ended the connection (blame.go).
//   - It keeps each broker's copies of retained messages from replacing the other's newer ones (retained.go).
//   - It prompts mosquitto 2.0, which stalls on expired messages (prompter.go).
//
// The gateway stores no message. The only ones that it confirms are the copies of commands that the central broker has sent.
//
// # Limitations
//
//   - A bridge with TLS is not relayed. The hub learns of its delays only if the gateway can decrypt its connection.
//   - MQTT 3.1.1 has no way to refuse a message, and a broker that closes the connection without a reason code blames none.
//   - A stall is noticed only after the site's broker has accepted another message at QoS 1 or 2.
//   - Until a new connection has caught up, a device's retained message is taken for a copy if it equals an earlier command
//     on the same topic. It then counts as dropped (witness.go).
//   - Any program on the host can connect to the port. It gains no access, because the relay holds no credentials.
package bridge
