// Package pathrace chooses the path for each new connection to an adopted server, and leaves working connections alone.
//
// The site ends the device's connection, and opens a second one, called a leg, to the server:
//
//	                    .-- tunnel leg: a stream of split mode, or TCP in packet mode --.
//	device --TCP-- conn +                                                               +-- server
//	                    '-- direct leg: a socket of the site's host --------------------'
//
// The tunnel has a head start, as the preferred address has in RFC 8305.
// If the server's first bytes do not arrive through the tunnel, the direct leg gets the device's bytes instead.
// Bytes are sent twice only if they are just a greeting.
//
// The first bytes that a device receives do not show that it can use its connection, because they may
// be a gateway's own TLS handshake. Package dialogue therefore watches each connection for longer,
// and a device that keeps failing tries the direct path too. That path may be blocked, so it gets only a short head
// start until the device is known to need it.
//
// A direct leg that connects shows that the link works, but not that the tunnel has failed, because the link may have
// returned only a moment ago. Each decision against the tunnel therefore follows a grace period. While both paths are
// dead, nothing is decided and nothing is reset.
//
//	race.go      decides on one connection
//	history.go   weighs the races' failures, and asks package ways when the devices return to the tunnel
//	plan.go      says which path a connection tries first, and corrects the choice once the program is known
//	conn.go      runs a race on real connections
//	decision.go  carries out a race's decision
//	access.go    keeps the connections that have no direct path in the tunnel
//	clientend.go lets a client answer its last bytes before it is reset
//	server.go    holds the connections to one server, and resets those that have a better path
//	conntable.go indexes those connections, so that a login's cost does not grow with the site
//	stale.go     discards what a device on the direct path has left in the tunnel
//	hold.go      holds a new connection until the client's previous one has delivered its bytes
//	probe.go     tests the direct path during an outage, which also shows the fallback to the hub
//	status.go    reports the devices on the direct path, why they are there, and whether they get in
//	resume.go    passes a connection on to the gateway's next process, as savedhistory.go does with the history
//
// The code in race.go and history.go has no goroutine, clock or I/O.
//
// # The fallback
//
// The site keeps a copy of the device's first message. If the tunnel brings no answer, the site sends that copy over
// the direct path, so the device normally notices only the delay. It does so only for a TLS ClientHello, an MQTT or
// STOMP CONNECT, an AMQP protocol header, or the request that opens a WebSocket, because those are safe to send twice.
//
// Only a whole greeting can be answered. While a client pauses inside its greeting and the tunnel is up, the site
// therefore waits, and does not try the direct path. If the server ends that wait, the client is reset, and the tunnel
// is not blamed.
//
// A check of the port closes without a byte, and the server then closes too. Once an hour, the site repeats such a
// connection on the direct path. It blames the tunnel only if the server speaks there, or keeps that connection open.
//
// The site notices a dead tunnel about 3 s after a device has sent something. In split mode, it can take a minute
// longer if the devices send only at QoS 0, or if TLS hides their pings. If the tunnel runs over TCP, the site notices
// a frozen hub only at the next heartbeat or ping.
//
// A direct connection follows the route of the device's own packet. If that route has another interface or next hop
// than the router's own, the connection comes from the router's address in the device's LAN. The broker's replies must
// take the direct path too. If the broker runs on the hub's host, that host routes all packets for a site's subnet into
// the tunnel. A direct connection from an address of that subnet would therefore get no reply, which is why a site
// without NAT needs a map.
//
// # Restarts
//
// A connection survives the site's restart on either path once its race has ended. A race in which both hosts stay silent
// ends about 6 s after the handshake, or when its direct dial has timed out.
//
// While a hub is expected back from its own restart ([Link.BackBy]), the races wait for it, and no connection is reset.
// After that time, the outage counts like any other.
//
// # Clients without a direct path
//
// A [Gate] can deny a client the direct path, or permit it only for TLS. In the second case, a direct leg gets no byte
// until the client has begun a ClientHello. If all of a server's clients so far were unencrypted, the site does not even
// open that leg. A connection without a direct path stays in the tunnel through an outage. The site then probes in a
// way that the hub does not count (package deserted), so the old connections of its other devices linger.
//
// # Senders that do not wait
//
// A device may send its login and its message, and leave. The site then reads the server's reply for it, and keeps the
// leg of a device that has reset its connection for up to a head start. If the site terminates the TLS and the server
// closes without a reply, the device's next message waits at the site until the login has been answered. A refusal
// thereby differs from a server that only drops its reply. The test needs the login in a TLS record of its own.
//
// # The head start of the direct path
//
// The direct path is only a guess until it has worked, and stays one if the device may also work in the tunnel. A guess
// gets a head start of 250 ms and a round trip, or only 250 ms if the previous direct connection has failed. Otherwise,
// a guess that has worked gets at least 1.25 s, which covers one lost SYN. It does not get the whole head start,
// because a device may give up sooner than that if the path has died. If the tunnel wins, the site lets the direct dial
// go on for about 2 s, and closes that connection unused. A path that is only slow thereby gets a longer head start
// next time.
//
// Each program at an address has its own breaker. While one program needs the direct path, each new connection of its
// neighbours also opens a direct one, because the site does not yet know which program has connected. The site closes
// that connection unused once the first bytes have identified a neighbour.
//
// A breaker counts an unclear outcome on the direct path as a success, but the status uses the evidence of package
// dialogue itself. An address is turned away after four refusals in a row, the last of them on the direct path. The
// site tells its hub through the reason that accompanies its count of direct devices.
//
// # Limitations
//
//   - A direct leg comes from the address of the site's host, and ends when the gateway stops.
//   - If a server speaks first and one program at an address needs the direct path, all programs there take it.
//   - A device that has sent more than its first message, such as its CONNECT, loses that attempt in a fallback. The
//     broker may have received those bytes, so the site resets the connection instead of repeating them on the direct
//     path.
//   - A device may send its login and its message at once, inside TLS that the site cannot read. If a firewall drops
//     its direct path, it stays in the tunnel, but each login takes about 250 ms and one or two round trips longer.
//   - If a device works only on the direct path, and that path loses its SYN or is much slower than the tunnel, the
//     device can lose a fourth attempt.
//   - On the direct path, the site sees only the size of the broker's answer to a device with TLS. Doctor warns that
//     TLS hides the answer. If the broker has refused the device before, and the device leaves after an answer of the
//     same size, doctor reports another refusal. That report is wrong if the device was accepted and had nothing more
//     to send. Only the broker's log can tell.
package pathrace
