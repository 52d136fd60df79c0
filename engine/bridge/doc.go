// Package bridge serves the mosquitto that stores and forwards a site's messages. That broker opens up to two
// connections to a port on the loopback address, which sheaf bridge has named in a stored [Record].
//
//		             +-- bridge --> relay --> central broker
//		mosquitto ---+
//		             +-- watch ---> judge --> status, and a note to the hub
//
//	 1. The relay passes the bridge's packets on, and supplies what mosquitto's bridge lacks (relay.go).
//	 2. On a second connection, called the watch, mosquitto copies each message that its bridge must forward (watch.go).
//	 3. The judge compares those copies with the central broker's acknowledgements. It has no clock or I/O (judge.go).
//
// The kernel lets only the gateway's user and root answer on that port, also after the gateway has stopped
// (reservation.go, with the subfolder portguard).
//
// The record's file lies beside the configuration, holds no secret, and exists only while a bridge is installed.
//
// A command is a message from the central broker to the site.
//
// # What the relay changes
//
// The relay's rule is that MQTT 5 must deliver whatever MQTT 3.1.1 does, and that no message or filter stops
// the others. It handles the features of MQTT 5 as follows.
//
//   - Session Expiry: The relay asks the central broker to keep the session, which mosquitto 2.0 cannot do in MQTT 5.
//     That broker may set a shorter time (login.go).
//   - Receive Maximum: The relay keeps to the central broker's limit on messages in flight, which mosquitto 2.0.12 and
//     earlier exceed, or to 1,000 if there is none (flight.go). Commands, acknowledgements and pings do not wait behind
//     the messages that wait for room (backlog.go).
//   - Maximum Packet Size: The relay drops a larger message before it reaches the broker (requests.go).
//   - Reason codes: The relay reduces each acknowledgement to success or failure, because some of the other codes make
//     mosquitto close the connection.
//   - A DISCONNECT that blames a packet: The relay finds that packet by sending the unacknowledged messages and
//     subscriptions one at a time. It drops the one that makes the broker close the connection again. During that
//     search, it also drops messages at QoS 0 (blame.go).
//   - A close without a DISCONNECT: If the same messages are unanswered at two such closes, the relay paces them until
//     the broker's refusal of one of them arrives. If a close twice follows the refusal of a retained message, the
//     relay drops its copies until a connection has caught up. A retained message at QoS 0 gets no refusal, so the
//     relay sends it at QoS 1 after two closes at which it was the largest unconfirmed message (hangup.go).
//   - Retain Available: The relay clears the retain flag for a broker that has no retained messages.
//   - Maximum QoS: If the central broker accepts only QoS 0, the relay sends the messages at QoS 0. The site's broker
//     still stores them while the bridge is disconnected.
//   - Wildcard and Shared Subscription Available: The relay refuses the filters that the central broker does not
//     support, and doctor warns of them.
//   - No Local: A shared subscription must not have this option. The relay clears it, so the site also receives its own
//     messages on those topics.
//   - Server Keep Alive: The relay passes on a shorter interval, and ignores a longer one.
//   - Message Expiry: The relay counts the time that a message has waited, and does not send one that has expired.
//   - Topic Alias: The relay turns aliases off, because a dropped message could define one.
//   - Overlapping filters: A broker sends a message once for each filter that it matches, and the relay passes on only
//     the first copy. It knows the copies of a command by their Subscription Identifiers, and counts the site's
//     (duplicates.go).
//
// The relay also keeps each broker's copies of retained messages from replacing the other broker's newer messages
// (retained.go). It keeps mosquitto 2.0 from stalling on expired messages (prompter.go).
//
// The gateway stores no message, and never reports a device's message as delivered unless the central broker has
// acknowledged it. The only messages that the relay acknowledges itself are the site's copies of retained commands.
// A duplicate gets the answer of its first copy.
//
// When the relay drops a message, it answers mosquitto with an error code, and doctor names the topic and the broker
// that refuses it.
//
// # Limitations
//
//   - A bridge with TLS is not relayed. The hub learns of its delays only if the gateway can decrypt its connection.
//   - MQTT 3.1.1 has no way to refuse a message. If a broker closes the connection without a refusal or a reason code,
//     the relay drops no message, so the message that has caused the close blocks the queue.
//   - If filters overlap in both directions, the relay relies on the record for the number of the site's copies. If
//     mosquitto's file has been edited, or its queue has messages from other settings, the relay can therefore take a
//     message for a duplicate if it equals the previous one.
//   - A stall is noticed only after the site's broker has accepted another message at QoS 1 or 2.
//   - Until a new connection has caught up, a device's retained message is taken for a copy if it equals an earlier
//     command on the same topic. It then counts as dropped (witness.go).
//   - The reservation of the port needs nftables and CAP_NET_ADMIN. Without that capability, the gateway relies on the
//     reservation of "sheaf bridge --install", which ends at the next reboot and admits only the gateway's user of that time.
//   - Any program on the host can connect to the port. It gains no access, because the relay holds no credentials.
package bridge
