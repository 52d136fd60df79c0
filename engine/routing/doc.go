// Package routing is the folder of the packages that keep the gateway's peers, and decide which peer gets a packet or a
// connection. It has no code of its own.
//
//	peers    holds the lanes, counters and evidence of each peer
//	routes   applies the configured peers, maps addresses to them, and moves a site between hubs
//	adopted  takes an adopted connection through the hub in use or on the direct path, and finds its site at a hub
//	trial    tests the path to a server
package routing
