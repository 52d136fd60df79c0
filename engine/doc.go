// Package engine is the sheaf gateway. It reads IP packets from a [Port], sends each one to the
// peer that has a route for its destination, and writes the packets that peers send to the port.
//
// Load a configuration with [LoadConfig], create a [Gateway] with [New], and call [Gateway.Run].
// A [Client] controls a gateway that runs in another process. [Config], [Status] and [Client] are aliases, whose fields
// and methods are in packages [sheaf/engine/config], [sheaf/engine/status] and [sheaf/engine/control].
//
// # Reading the source
//
// This folder has the gateway's life cycle and the packet's path. A Gateway creates its parts in setup.go, starts and
// stops them in gateway.go, and changes them in reload.go and commands.go. Packet mode needs only the first part.
//
//	packetpath.go   carries packets, along outbound.go and inbound.go, between the ports of local.go and the peers
//	termination.go  ends connections in the gateway, for split mode and TLS
//	detour.go       turns aside the packets of adopted servers, and those of split mode in the slim build
//	routing.go      keeps the routes in step with the peers and the host
//	liveconfig.go   applies a reload, a hub's settings and new addresses of adopted servers to the parts above
//	hub.go          enrols the sites, keeps their identities, and sends them to other hubs
//	site.go         follows the hub's settings
//	restart.go      leaves the connections to the next process, and continues those of the previous one
//	reporter.go     assembles the status
//
// The functions that need no running gateway, such as [Check] and [Invite], are implemented in the folders below.
// The files api.go and apifleet.go only give them their public names.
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
//	routing    chooses the peer, and connects adoption to the peers
//	limit      bounds what one peer can cost
//	lane       queues the packets, and decides when a frame is sent
//	aggregate  encodes them into frames, with the TLS secrets from keylog
//	wire       defines the bytes that cross the link
//
// The other folders configure, watch and report:
//
//	config, credentials  the configuration, and the certificates that it names
//	preflight            the test of a configuration on this host
//	fleet                enrolment, site settings, identities and replicas
//	restart              the steps that carry the connections over a restart
//	bridge               a site's own broker
//	observe, health      evidence about the traffic, and the verdicts on it
//	bill                 the account of the month, and its tariffs and file
//	report               the status of each peer
//	status, logs         what the gateway reports
//	admin, control       the control socket and the metrics, and their client
//	page                 the status page
//	packet, version      small functions for IP packets, and the release's number
//
// # Memory
//
// The comment of limitMemory lists what each kind of connection reserves. Package limit decides when a hub frees its
// peers' tables, and when it refuses a peer.
//
// While many devices reconnect again and again, a gateway's memory rises for some minutes and then levels off. That is
// not a leak: most of it returns within ten minutes of calm. A closed connection leaves about 1 KiB of compression
// state, within memory.peer, until a new one reuses it.
//
// # Stopping
//
// [Gateway.Run] gives the order of the steps, and split/drain.go says how long a gateway delivers the data of split mode.
// A site whose uplink is dead while its downlink still brings data waits the whole time, because that looks like a slow
// link with a long queue. Package conncore then decides whether a connection is closed or reset.
//
// A stopping hub takes no new connections in split mode. It disconnects a site as soon as that site's messages are
// delivered, if the hub has replicas or the site has taken its list of hubs. If no other hub is running, that also ends
// the site's traffic in packet mode. Any other site stays connected until all sites' messages are delivered.
//
// # Limitations
//
// While the gateway has no file descriptors, it cannot open new [terminate] connections, and a slim gateway leaves new
// devices in packet mode.
//
// Under gVisor's sandbox, the owner of a Unix socket sees an empty connection when the gateway tests whether that socket
// is stale. A forward does not reserve its Unix socket until its server has first answered.
package engine
