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
//	reporter.go     assembles the status
//
// Only a gateway with listen or peers_dir has a hub's role, and only one with settings_from has a site's.
// docs/development/architecture.md shows how the parts fit together.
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
// # Limitations
//
// While the gateway has no file descriptors, it cannot answer status requests, reload, or open new [terminate]
// connections. A slim gateway then leaves new devices in packet mode.
package engine
