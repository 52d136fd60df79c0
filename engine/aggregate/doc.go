// Package aggregate turns IP packets into compact frames and back. A [Merger] encodes packets, and leaves out
// whatever the other end can predict. An [Expander] rebuilds them byte for byte. They are the compressor and the
// decompressor in the terms of RFC 5795, and each end of a lane has one of each in a [Lane].
//
// Steady traffic costs very little, for three reasons. A header field that matches its prediction in all packets
// of a group takes a fraction of a bit. A group's members are usually the flows that received the topic's last
// message, or those that are due to acknowledge, so they need not be listed. Each frame also says which of the
// peer's frames its writer had decoded, so that an ACK can refer to the segment that it acknowledges.
//
// This package deals with packets and protocols. Package internal/schedule decides when a frame is due, codec
// encodes groups and keeps the state that both ends share, and model provides the probability models. Start
// reading at merger.go:
//
//	merger.go     parses a packet, and writes frames
//	flows.go      finds the packet's flow, and evicts idle ones
//	tls.go        decrypts TLS records
//	mask.go       removes WebSocket masks
//	validate.go   checks the spans that a protocol parser returns
//	isolation.go  decides which flows may be compared
//	secrets.go    gives passwords and tokens spans of their own; loginwatch.go and partiallogin.go find them
//	groups.go     finds a group of equal payloads
//	retained.go   keeps retained messages on one topic in order
//	schedule.go   describes the packet to the scheduler
//	bounds.go     decides when a frame is full
//	parts.go      encodes the start of a frame, to show its size
//	literals.go   compresses the bytes that no model covers
//	account.go    attributes each frame's size, for stats.go
//	expander.go   decodes frames; shortcut.go spares simulations that work
//
// The package has no goroutine, clock, log or I/O. Time is an argument, and the same packets at the same times
// give the same frames.
//
// # Limits
//
// A packet of more than 65,575 bytes is refused. A packet whose length field is wrong, or whose headers exceed 240
// bytes, is carried verbatim. TCP timestamps (RFC 7323) that do not tick in milliseconds are predicted badly. A
// flow's context belongs to one lane. Memory is bounded by wire.Limits and by Config.MaxIdle.
//
// Only the credentials that [parsers.Logins] describes are kept from other devices, and only in TCP segments. A login
// is not recognised if its start is late on an unknown port. Nor is a token that AMQP 1.0 renews inside WebSocket, if
// its frame begins in a later segment than the message, or if the Merger has missed the connection's login. On a link
// whose attach it has missed, the frame's first segment must have the operation.
//
// A secret that lies in several segments is shortened if one frame has all of them, and if they are cut as in one of the
// account's last four logins that differed. The login may have 16 KiB, or 4 KiB in STOMP over TCP. In packet mode, a
// host that waits for an acknowledgement in between, as Nagle's algorithm can, pays for the earlier segments each time.
package aggregate
