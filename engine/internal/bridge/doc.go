// Package bridge serves the mosquitto that stores and forwards a site's messages. That broker opens up to two
// connections to a port on the loopback address, which sheaf bridge has named in a stored record.
//
//		             +-- bridge --> relay --> central broker
//		mosquitto ---+
//		             +-- watch ---> judge --> status, and a note to the hub
//
//	 1. The relay passes the bridge's packets on, and supplies what mosquitto's bridge lacks for MQTT 5 (relay.go, prompter.go).
//	 2. On the watch, mosquitto copies each message that its bridge must forward (watch.go).
//	 3. The judge compares those with the central broker's acknowledgements. It has no clock or I/O (judge.go).
//
// The gateway stores no message, and confirms none. It refuses those that are too large, with an error code of MQTT 5.
//
// # Limitations
//
//   - A bridge with TLS is not relayed. Its stall is noticed only if the gateway can decrypt its connection.
//   - A stall is noticed only after the site's broker has accepted another message at QoS 1 or 2.
//   - Any program on the host can connect to the port. It gains no access, because the relay holds no credentials.
package bridge
