// Package engine is the sheaf gateway. It reads IP packets from a [Port], sends each one to the
// peer that has a route for its destination, and writes the packets that peers send to the port.
//
//	outbound.go   port -> route -> lane: queue, encode -> tunnel
//	inbound.go    tunnel -> lane: decode -> rate, source and reach checks -> port
//
// Load a configuration with [LoadConfig], create a [Gateway] with [New], and call [Gateway.Run].
// A [Client] controls a gateway that runs in another process.
//
// This package holds the wiring and the two packet paths. [Config], [Status] and [Client] are aliases,
// whose fields and methods are in packages [sheaf/engine/config], [sheaf/engine/status] and
// [sheaf/engine/control]. docs/development/architecture.md shows how the parts fit together.
package engine
