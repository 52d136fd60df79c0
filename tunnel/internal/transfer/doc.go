// Package transfer carries a lane's large writes in UDP datagrams beside its QUIC stream
// (SPEC.md section 18). The lane stays one reliable, ordered byte stream.
//
// quic-go is a poor fit for transfers on sheaf's links, and neither cause can be configured. Its
// NewReno takes each random loss for congestion, which leaves 250 kbit/s of a satellite link with
// 1 % loss. It also acknowledges every second packet, which takes 110 kbit/s of the return path
// at 4 Mbit/s. Here the estimator's window is the only congestion control, and about four
// receipts per round trip acknowledge everything.
//
//	Write --+-- little in flight --> records on the QUIC stream --+--> reassembly --> Read
//	        +-- a transfer --------> chunks in datagrams ---------+        |
//	                 ^------------------ receipts -------------------------+
//
// A chunk that a receipt shows to be lost is sent again. When receipts stop, one chunk is repeated
// on the stream. QUIC and the tunnel's state machine therefore deal with outages, address changes
// and MTU black holes, as they do for small writes. If the stream works and datagrams do not, the
// stream takes over for a while. A [marker] keeps a policer from being mistaken for that, and a
// [notice] keeps a slow transfer from being mistaken for a lane that has stalled.
//
// Over QUIC, sheaf slows down when the link's buffer starts to fill. Behind CoDel, or a policer such as
// that of a throttled SIM, it backs off after losses as TCP does.
//
// # Limitations
//
//   - Each direction buffers at most 4 MiB, which limits the rate to that much per round trip.
//   - The window ignores light loss on a path without a queue. It takes more than 10 % for congestion, even
//     if that loss is random, and is then no faster than TCP.
//   - When a policer begins, later writes wait until it has let through all that was in flight.
package transfer
