// Package estimate says what a gateway's traffic would cost without sheaf.
//
//	without sheaf = what the lanes' Counters count + what split mode's Tally adds
//
// A [Counter] takes the packets that a lane carries, and leaves out those that only sheaf's own delay
// has caused. In split mode it takes just the payload, because the hosts' packets never enter the
// tunnel. A [Tally] and its [Conn] values add the headers, ACKs and pings that those would have been.
// Status, the page, the metrics, the bills and the list of devices all show this one sum.
//
// The peer has to guess what only this gateway sees: its hosts' keepalives and TLS handshakes, and the separate
// writes that a window joins. The gateway makes the same guess, so it knows when to send a statement that
// corrects it. Statements join frames that are sent anyway, and take at most about 1 % of the link's bytes.
// At an idle site they can take more in a session's first hours, because a large error does not wait for that budget.
//
// A [Transport] describes the tunnel's own packets, for advice and replay. It takes their sizes from
// the packages that define them. All sizes are in bytes, from the IP header on.
//
// Limitations: split mode is compared with Linux's TCP with timestamps, on a link without loss. Every
// host is taken to use Nagle's algorithm, so the figure is too low for the bursts of one that does not. Where a gateway terminates TLS in packet
// mode, its own handshake counts, which is shorter than most brokers'.
//
// The package has no goroutine, clock or I/O.
package estimate

// A Volume is a number of bytes for each tunnel.Direction.
type Volume [2]uint64

// Add adds other to v.
func (v *Volume) Add(other Volume) {
	v[0] += other[0]
	v[1] += other[1]
}

// Sum returns the bytes of both directions.
func (v Volume) Sum() uint64 { return v[0] + v[1] }
