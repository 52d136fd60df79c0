// Package verdict judges the result that the tunnel to a peer achieves, whatever the cause of a bad one.
// Doctor, status and the page only display its verdicts.
//
// Each question has its own file and its own type of evidence. The evidence is recent or current, and
// never a total since start-up, so that a warning ends after the repair.
//
// The package has no goroutine, clock or I/O.
//
// # Reachability
//
// The answer is "yes" only if a server of MQTT, NATS, AMQP, STOMP or WebSocket has let a device in. Both gateways warn,
// and name the device's address and any MQTT identifier, if a broker:
//
//   - Refuses the login or the upgrade, closes the connection without a reply, or does not answer in time.
//   - Ends the connection during or right after the TLS handshake, as it does if a device lacks a required certificate.
//   - Expects TLS from a device without it, or the reverse.
//   - Refuses a subscription or a message, or does not acknowledge an MQTT message in time.
//   - Disconnects the device with an error, or keeps closing its connections, as it does when two devices have the same
//     identifier.
//
// For an adopted server, they also warn if a device's TLS connections fail on every way, as they do after a certificate
// has expired or has got a new root. A device that the broker turns away on the direct path too does not count as
// getting in. If the hub lacks the broker's certificate, run doctor on the site too, which sees more of the failures.
//
// A warning ends when the device succeeds, or five minutes after its last attempt. If a device is outside the site's
// subnets, both gateways name it, but only the hub knows the reason.
//
// Doctor also opens a TCP connection to each broker that the gateway knows. If that probe fails, doctor warns. If it
// succeeds, the answer is still not "yes", because the probe does not log in. A probe never counts as a client. If a
// broker accepts connections only from the devices' addresses, the probe fails, and the warning lasts until the next
// device connects. To test another server, name it: sheaf doctor HOST:PORT.
//
// # Bypass
//
// The gateway looks for TCP connections to the ports of brokers in the kernel's tables. A connection counts until it
// has been silent for 10 minutes. A site sees the connections that it forwards only if its firewall tracks them, as it
// does for NAT. A hub reports those that reach its host from a site's outer address. If the site is behind a carrier's
// NAT, those connections may belong to another customer with the same address.
//
// For an adopted server, a hub gives a site two minutes after it has connected to move its connections. A site that
// has not reported its devices on the direct path gets an hour after an outage.
//
// # Savings
//
// The answer is based on the recent traffic, which is up to five minutes at a busy site and up to an hour at a quiet
// one. It leaves out the tunnel's set-up, and an idle link gets no warning. It also leaves out the traffic from
// before a change of the windows, of split mode, of the protocols, or of which adopted servers have a certificate.

package health
