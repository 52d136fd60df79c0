//go:build linux && slim

package tun

// tunBatch limits the packets in one Read and in one super-segment. It is small because each
// packet needs a 64 kB buffer.
const tunBatch = 16

// redirectsClients is set if split mode needs a firewall rule that redirects the clients.
const redirectsClients = true
