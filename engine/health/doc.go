// Package health judges whether the tunnel to a peer does its job. It judges the result, whatever the cause of a bad one.
// Doctor, status and the page only display its verdicts.
//
// Each question has its own file and its own type of evidence: [Reachability], [Bypass], [Mode] and [Savings]. The
// evidence is recent or current, and never a total since start-up, so that a warning ends after the repair. The
// verdicts need no goroutine, clock or I/O.
//
// Most evidence comes from package observe. This package gathers two kinds itself: the connections that pass beside
// the tunnel, and the addresses of the endpoints' names. It also has the wording that doctor shares with the gateway,
// such as [ReachFix] and [PeerErrorText].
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
// In other protocols, they warn if a client's connections keep ending at once, and either each ends with an error of
// Redis or HTTP, or the client stayed connected until the server closed its connection.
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
// A [SiteScan] looks for the connections that its host makes or forwards to a remote broker, and a [HubScan] looks for
// those from the sites. [ScanConns] passes both of them the host's connections. A [ScanPacer] runs scans only when
// somebody asks, so an unwatched gateway spends nothing on them.
//
// For an adopted server, a hub gives a site two minutes after it has connected to move its connections. A site that
// has not reported its devices on the direct path gets an hour after an outage.
//
// # Savings
//
// The answer is based on the recent traffic, which is up to five minutes at a busy site and up to an hour at a quiet
// one. It leaves out the tunnel's set-up, and an idle link gets no warning. It also leaves out the traffic from
// before a change of the windows, of split mode, of the protocols, or of which adopted servers have a certificate.
//
// # Names of endpoints
//
// The name of a peer's endpoint resolves into the tunnel if a broker shares the name, and somebody overrides it in DNS
// or in /etc/hosts to move the devices. The gateway keeps working with the address in its state file, and is cut off
// once that is lost. [TunnelAddresses.Problem] decides that question for both the gateway and doctor.
//
// The tunnel itself resolves a name only when it cannot connect, so a [NameWatcher] resolves the names while the tunnel
// is up. A look-up may cross a paid link. The watcher therefore makes one when it first sees a name, a few a day, and a
// limited number for people who ask for the status.
//
// # Limitations
//
//   - A scan counts only TCP, on the ports that the gateway knows as those of brokers.
//   - A site sees forwarded connections only if its kernel tracks them.
//   - A hub cannot tell a site's devices from other clients behind the same carrier-grade NAT.
//   - A single short connection is not reported, nor are devices that connect too rarely to be seen.
package health
