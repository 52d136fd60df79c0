// Package codec encodes groups of similar packets into a frame's control field, and decodes them again. The
// control field is the arithmetic-coded part of a frame. Payload bytes that bypass the arithmetic coder are called
// literals and travel beside it. engine/wire/SPEC.md specifies the format.
//
// Both ends of one direction of a lane keep the same state, and every frame updates it in the same way:
//
//	Encoder                                     Decoder
//	chooses templates, member order,
//	body coding and CIDs
//	writes    ---------- shared syntax -------- reads
//	                                            builds the packets
//	updates   ---------- identical state ------ updates
//
// The syntax is implemented once: a model.Coder either writes or reads, and each call returns the value in both
// cases. Only the Encoder makes choices, so its heuristics can change without a new wire version.
//
// # Terms
//
//   - A context is the state of one flow, and a CID is its index.
//   - A group is a set of packets with similar headers and payloads. Each packet is a member.
//   - A span is a message or other piece of the payload. Its body is the part that all members
//     share, and its holes are per-flow fields such as an MQTT packet identifier.
//   - A template stores the latest bodies of similar spans, such as those of one topic, and the set
//     of flows that received them.
//   - A layout is a packet header with its variable fields zeroed.
//   - A column is one header field of all members, coded as differences from predictions.
//   - A view is what is known about a flow in the reverse direction.
//   - A direction is private if its templates share no payload model, which isolates flows.
//
// # Files
//
// Start with encoder.go and decoder.go, which loop over a frame's groups and spans.
//
//	codec.go      frame head and the basic properties of a group
//	members.go    the members of a group; contexts.go announces new flows
//	spans.go      payloads; mixed.go, edits.go, editmodel.go and copies.go code their bodies
//	columns.go    header fields, with layouts.go, options.go, sack.go, timestamps.go
//	              and checksums.go; values.go codes the contents of holes
//	learn.go      the state update after a group
//
//	state.go      the shared state, with templates.go and views.go
//	sentlog.go    sent segments that the peer's frames may refer to
//
//	choose.go     the Encoder's heuristics, with similar.go, pairs.go, choosemixed.go,
//	              noise.go, gain.go, secrecy.go, cpubudget.go and timeslice.go
//	header.go     parsing and rebuilding of headers
//	summary.go    a frame's effects on the peer, for simulations that skip the decoding
//	trace.go      the record of a frame's parts and their costs, for "sheaf inspect"
//
// # CPU time
//
// The statistical model needs much more CPU time than zstd, and the gateway uses it for as long as it keeps up with the
// traffic. It can take a few tenths of a second for a large message. The gateway therefore works on such a message in
// slices of about 5 ms, and sends the small messages of other connections between them. After each slice, large
// messages wait until a slower peer has decoded it, for at most 0.3 s.
//
// Beyond a message's first 32 KiB, the model continues only while it needs at most 62 % of the bytes that zstd is
// estimated to need on that flow. Records pass this test, and arrays of noisy numbers do not. A smaller gain is enough
// under the metered profile, where such a message then takes about twice as long. It is also enough while the model is
// new, and while a frame could wait 100 ms anyway, for a congested link or a long window.
//
// # Limits
//
// Every shared table is bounded by wire.Limits. The state refers to table entries by index. The one exception is a
// context's pointer to its layout, which both ends create at the same point in a frame.
//
// Headers have at most 240 bytes, a segment has at most 2,048 spans, a span has at most 6 holes, and a flow has 4
// counters that predict their values.
//
// The package has no goroutine, clock, log or I/O. It learns about protocols and time only from its caller.
//
// In the worst case, a frame is longer than the packets in it, by 16 bytes plus 40 bytes for each packet.
//
// IP options, TCP signatures, the sequence numbers of multipath TCP and headers of more than 240 bytes are sent in
// full.
package codec
