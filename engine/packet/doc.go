// Package packet is the folder of the small packages that read, rewrite and build IP packets for the other parts of the
// gateway. It has no code of its own.
//
//	layer4      reads the transport fields that filters and monitors look at
//	prefixmap   translates a peer's subnets to other prefixes
//	readbuf     allocates the buffers into which a port reads
//	packettest  builds minimal packets for tests
package packet
