// Package adoption groups the packages that take a device's connections to an existing broker into the tunnel.
// docs/development/architecture.md follows a connection through them.
//
// At a site:
//
//	steer       makes the host send those connections to the gateway
//	pathrace    chooses between the tunnel and the direct path
//	packetleg   connects through the tunnel in packet mode
//	keyless     terminates TLS with signatures from the hub
//
// At a hub:
//
//	adoptrelay  connects the devices to the broker
//	tlsterm     terminates TLS, or signs for a site
//	proofs      remembers which client certificates were proved through each site
//	deserted    ends the connections of devices that have fallen back
//	hostnames   follows the addresses of the brokers' names
//
// At both:
//
//	greeting    recognises a client's first bytes
//	dialogue    finds out whether a device could use its connection
//	ways        keeps each device on the cheapest way that works for it
package adoption
