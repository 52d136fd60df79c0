// Package peering describes the link between two gateways: the peer, the transports and classes, and the link's state.
// It has no network code, so that a program can read a configuration or a status without linking the tunnel.
// Package tunnel has the same names, which other programs should use.
package peering
