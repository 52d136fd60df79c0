// Package routing groups the packages that keep the gateway's peers, and decide which peer
// gets a packet or a connection.
//
//	roster    applies the configured peers to the running gateway
//	hubs      moves a site between hubs
//	routes    maps addresses to peers, in the gateway and in the kernel
//	legs      opens an adopted connection through the hub in use, or on the direct path
//	trial     tests the path to a server
//	hostscan  assigns the connections beside the tunnel to the peers
//	peers     holds the lanes, counters and verdicts of each peer
package routing
