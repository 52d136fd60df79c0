// Package thin decides which frames of a lane travel in datagrams and which on its stream,
// and restores their order at the other end (SPEC.md section 11).
//
// A small frame on a QUIC stream has about 60 bytes of overhead, plus 50 for the packet that
// acknowledges it. A thin datagram has 46 bytes of overhead. It needs no separate acknowledgement,
// because every frame reports how many of the peer's frames have been decoded.
//
//	ping     --- datagram 7 --->   requests an acknowledgement
//	answer   <-- datagram 4 ----   acknowledges 7
//	TCP ACK  --- datagram 8 --->   requests none; the next frame back will cover it
//
// A lost datagram is sent once more, as a repeat. A peer that gets the repeat of a frame that it
// has acknowledged repeats its answer.
//
// The stream is the fallback. It carries large frames, the lost frames that a repeat cannot repair,
// and all frames while the lane is busy or has just had such a loss. Unacknowledged datagrams
// are written ahead of any stream frame, so the stream's reader never waits for one.
//
// An [End] has no goroutine, clock, key or socket. Gateways and replays both drive it.
package thin
