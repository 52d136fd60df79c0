// Package engine is the sheaf gateway. It reads IP packets from a [Port], sends each one to the
// peer that has a route for its destination, and writes the packets that peers send to the port.
//
// Load a configuration with [LoadConfig], create a [Gateway] with [New], and call [Gateway.Run].
// A [Client] controls a gateway that runs in another process. [Config], [Status] and [Client] are aliases, whose fields
// and methods are in packages [sheaf/engine/config], [sheaf/engine/status] and [sheaf/engine/control].
//
// # Reading the source
//
// A Gateway creates its parts in setup.go, and starts and stops them in gateway.go. Packet mode needs only the first.
//
//	packetpath.go   carries packets, along outbound.go and inbound.go, between the ports of local.go and the peers
//	routing.go      keeps the routes in step with the peers and the host
//	termination.go  ends connections in the gateway, for split mode and TLS
//	liveconfig.go   applies a reload, a hub's settings and new addresses of adopted servers to the parts above
//	hub.go          enrols the sites, keeps their identities, and sends them to other hubs
//	adoption.go     connects the sites' devices to their adopted servers
//	deserted.go     ends those connections once their devices have fallen back to the direct path
//	site.go         follows the hub's settings, and steers adopted servers through the detour of detour.go
//	account.go      counts the month's bytes and the peers' bills
//	bridge.go       relays the bridge of a site's own broker
//	names.go        warns of an endpoint's name that leads into the tunnel
//	restart.go      leaves the connections to the next process, and continues those of the previous one
//	reporter.go     assembles the status
//
// Only a gateway with listen or peers_dir has a hub's role, and only one with settings_from has a site's.
// docs/development/architecture.md shows how the parts fit together.
//
// # Folders
//
// A packet passes these folders on its way to a peer, and they handle it in reverse at the other end:
//
//	host       attaches the guests and the userspace stack, and inspects the machine
//	adoption   takes the connections to an existing broker into the tunnel
//	ways       keeps each adopted device on the cheapest way that works for it
//	tlsterm    terminates TLS
//	split      ends TCP connections, and carries only their data
//	routing    chooses the peer
//	limit      bounds what one peer can cost
//	lane       queues the packets, and decides when a frame is sent
//	aggregate  encodes them into frames, with the TLS secrets from keylog
//	wire       defines the bytes that cross the link
//
// The other folders configure, watch and report:
//
//	config, credentials  the configuration, and the certificates that it names
//	fleet                enrolment, site settings, identities and replicas
//	restart              the steps that carry the connections over a restart
//	bridge               a site's own broker
//	observe, health      evidence about the traffic, and the verdicts on it
//	bill                 the account of the month, and its tariffs and file
//	status, logs         what the gateway reports
//	admin, control       the control socket and the metrics, and their client
//	page                 the status page
//	packet, version      small functions for IP packets, and the release's number
//
// # Memory
//
// A connection that ends in the gateway reserves room for its buffers, so an idle device uses less memory than the
// figures in docs/hubs.md allow. The comment of limitMemory lists what each kind of connection reserves.
//
// The history and the statistical model grow on demand. The model starts at 32 KiB, but a site with large or
// hard-to-predict messages always gets a large one, even if its messages are rare.
//
// While many devices reconnect again and again, a gateway's memory rises for some minutes and then levels off. Most of
// it returns within ten minutes of calm. A closed connection leaves about 1 KiB of compression state, within
// memory.peer, until a new one reuses it.
//
// A hub that is short of memory frees the tables of its largest sites by beginning new epochs, so data in flight is
// sent again. It spares a site that holds up to 320 KiB, and a peer that it has dialed itself. A site whose tables must
// be freed again within six hours gets smaller ones, which return to their full size once there is room, and on trial
// at most once a week. A hub that is too small frees tables less and less often. While its sites keep refilling them,
// it admits no site that it has not served since its start. If it has admitted more sites than fit with the smallest
// tables, as it can after a restart, it keeps ending their epochs.
//
// # CPU time
//
// On a slow CPU, a message of more than about 2 kB can bypass the statistical model although there is time to spare.
// That happens if another connection has carried a small message in the last five minutes, because small messages
// would wait for the model. The metered profile accepts that wait for the first 8 kB of each message, for up to 4 % of
// the time.
//
// # Stopping
//
// A gateway that stops first delivers the data of split mode. It skips that if the tunnel was already disconnected or
// the peer has stopped, and waits up to 10 s for a tunnel that disconnects later. It gives up if nothing crosses for
// 5 s, or for longer on a slow link. A site whose uplink is dead while its downlink still brings data waits the whole
// 30 s, because that looks like a slow link with a long queue.
//
// The gateway then closes each connection. It resets one instead if that still has a backlog, if the peer has not
// answered, or if it carries TLS or has not sent yet and so might. A TLS connection ends with a FIN only after the other
// host's close or a gateway's close_notify, because libmosquitto never reconnects after a bare FIN.
//
// A stopping hub takes no new connections in split mode. It disconnects a site as soon as that site's messages are
// delivered, if the hub has replicas or the site has taken its list of hubs. If no other hub is running, that also ends
// the site's traffic in packet mode. Any other site stays connected until all sites' messages are delivered.
//
// # Limitations
//
// While the gateway has no file descriptors, it cannot answer status requests, reload, or open new [terminate]
// connections. A slim gateway then leaves new devices in packet mode.
//
// Under gVisor's sandbox, the gateway polls the host's addresses every 2 s, and knows no routes. With the tls and plain
// transports, only TCP's own timeouts notice a dead peer, and the bytes on the link are estimated. The owner of a Unix
// socket sees an empty connection when the gateway tests whether that socket is stale. A forward does not reserve its
// Unix socket until its server has first answered.
package engine
