// Package packet groups the small packages that read and build IP packets for the other parts of the gateway.
//
//	layer4      reads the transport fields that filters and monitors look at
//	packettest  builds minimal packets for tests
//	readbuf     allocates the buffers into which a port reads
package packet
