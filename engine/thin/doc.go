// Package thin decides which frames of a lane travel in datagrams of their own and which
// on its stream, and puts them in order again at the other end (SPEC.md section 11).
//
// A small frame on a QUIC stream costs some 60 bytes, and 50 more for a packet that only
// acknowledges it. In a thin datagram it costs 45, and nothing for the acknowledgement:
// every frame says how many of the peer's were rebuilt.
//
//	ping     --- datagram 7, asks --->
//	         <-- datagram 4 ----------   answer; says that 7 was rebuilt
//	TCP ACK  --- datagram 8 --------->   does not ask: the next frame back will tell
//
// The stream stands behind all of it. It takes what is too large, everything while the
// lane is busy or has lately lost a datagram, and once more what was not answered in time
// or was overtaken. Before any frame it repeats the datagrams that are not acknowledged,
// so its reader never has to wait for one.
//
// An [End] knows no goroutine, clock, key or socket: a gateway drives it, and so does a
// replay.
package thin
