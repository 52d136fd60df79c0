// Package keepalive keeps the pings of an MQTT connection off the link in split mode.
//
//	client --PINGREQ--> site gateway ~~~~~~ hub gateway --PINGREQ--> broker
//	       <-PINGRESP--                                 <-PINGRESP--
//
// Each gateway follows both directions of the connection with a [Conn]. Once the broker has accepted
// the client, the gateway beside the client answers its pings, and the one beside the broker pings in
// its place. Both do so only while the other is known to be alive. The gateways see the same handshake,
// so they agree on that without a message. Three hints cross beside the bytes (hint.go): that the client
// sends more often than its keepalive suggests, that it has fallen silent, and that the broker does not answer.
// The broker's own rule decides when a silent client loses its connection.
//
// MQTT 3.1, 3.1.1 and 5 are followed if the connection begins with a CONNECT. Everything else passes
// unchanged. The package has no goroutine, clock or I/O. Sections are those of MQTT 5.0.
//
// Once the broker has accepted an MQTT client, the site answers its pings. The hub pings the broker as often as the
// device sends anything to the site, and at least every 45 s, but never inside a half-delivered message. Package beat
// handles the keepalives of other protocols.
//
// A gateway sends its heartbeat only when it has received nothing else from its peer. If every device has a keepalive
// of two minutes or more, there is normally no regular heartbeat unless heartbeat is set, because it would cost more
// than their pings.
//
// The gateways stop standing in for a host in these cases:
//
//   - If a device's ping is a few seconds overdue, the hub stops pinging the broker for that device until it sends
//     again.
//   - If a device without a keepalive sends nothing for much longer than usual, the hub stops pinging for it. The
//     connection then looks idle, as it would without sheaf, so a load balancer's idle timeout can end it.
//   - If the broker stops answering pings, the site stops answering the device's. The hub closes the connection if the
//     broker stays silent for the device's keepalive interval.
//   - If messages put the link in doubt (traffic.go), they wait for the answer to a probe. The hub's own messages are no
//     reason for that, because they also go unacknowledged if a NAT has forgotten the tunnel.
package keepalive
