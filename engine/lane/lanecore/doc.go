// Package lanecore decides what one end of a lane sends, and when.
//
// An [End] has no goroutine, clock, lock or I/O. Its driver passes in the time, the state of the path
// and the peer's frames, and gets back the bytes to send and the next deadline. Package
// engine/lane drives it on a connection, and replay drives it on a capture.
//
//	Queue ----.                                            .--> thin datagrams
//	          +--> pacer --> framer --> Merger --> channel +
//	Streams --'                                            '--> the stream
//
// Each part makes one decision:
//
//   - The pacer decides how much may leave the queue, so that the backlog stays where sparse flows
//     can overtake it.
//   - The framer decides when the packets that it has collected become a frame. It lets the messages of a long
//     window share one datagram if they fit, as parts.go explains.
//   - The channel decides when the peer is owed an acknowledgement, and whether the peer has stalled.
//     It lets package thin choose between a datagram and the stream.
//   - The lag decides how much CPU time the codec may spend on a frame.
//   - The stamper decides when the stream needs the time, and the expiry decides from the peer's stamps
//     which packets an outage has made too old to deliver.
//   - The turns decide when large messages must leave the CPU to sparse flows, at this end and at the peer.
//
// [Classify] chooses a packet's lane, and send.go has the order of the steps of a poll. For messages, the
// Merger's package engine/aggregate/internal/schedule says when a frame is due. The driver has the
// handshake and the life of an epoch, and dispatches on the records that engine/wire
// lists. Package engine/lane has the counters and the health.
//
// Every frame acknowledges the peer's frames that have been decoded. A frame that has no packets and
// only does that is called a report. All instants are readings of the driver's monotonic clock.
//
// # Old packets
//
// The receiver drops a packet that is not TCP if an outage has made it older than the queue's maximum age. An outage is
// a silence of more than 3 s, and of more than twice that age. A link that is only slow, distant or lossy drops nothing
// in this way, and neither does a modem that holds its packets briefly.
//
// # Limitations
//
//   - The records that are not frames, such as echoes, belong to the driver. An End only puts them
//     ahead of a poll's frames.
//   - The driver decodes the peer's frames itself, because it must meter and deliver them.
//   - A packet's age counts from when its frame was written to the stream, and leaves out the path's
//     shortest delay. It is understated by 0.7 s for each hour since the previous stamp, because the
//     two clocks may have drifted apart.
//   - A lost datagram that asks for no acknowledgement, such as one with only CoAP's ACKs, is repaired
//     when the next frame is sent. Its age counts from then.
//   - A frame that is begun before a suspend, and is sent or repaired after it, also counts as new.
//   - The package imports tunnel only for its plain data types, such as [tunnel.Path].
//   - The gateways' clocks need not agree, and setting them has no effect. Their rates may differ by 200 ppm.
//     A host's suspend counts as time, except on FreeBSD.
//   - If the clocks drift further apart than that by 3 s, fresh packets can be dropped until they have been arriving
//     for 5 s. The same happens after a pause that a host cannot measure, as in some virtual machines.
//   - A large message yields to the small messages of other connections, which can double its time in the gateway. If
//     either gateway is as slow as a router, large messages get zstd instead while other connections are active.
package lanecore
