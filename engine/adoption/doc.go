// Package adoption is the folder of the packages that take a device's connections to an existing broker into the tunnel.
// It has no code of its own. docs/development/architecture.md follows a connection through these packages.
//
// At a site:
//
//	steer       makes the host send those connections to the gateway
//	pathrace    chooses between the tunnel and the direct path
//	packetleg   connects through the tunnel in packet mode
//
// At a hub:
//
//	adoptrelay  finds the brokers' addresses, and connects the devices to them
//	deserted    ends the connections of devices that have fallen back
//
// Both ends also use two other folders: tlsterm terminates a broker's TLS, and ways keeps each device on the cheapest
// way that works for it. These packages know no peers, and routing/adopted connects them to the gateway's.
package adoption
