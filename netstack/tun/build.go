//go:build linux && !slim

package tun

// tunBatch limits the packets in one Read and in one super-segment.
const tunBatch = 128

// redirectsClients is set if split mode needs a firewall rule that redirects the clients.
const redirectsClients = false
