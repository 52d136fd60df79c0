// Package parsers inspects IP packets. It finds the end of the headers, the packet's flow, and the pub-sub
// messages in its payload.
//
//	packet  -> Decoder.Decode -> Segment   the IP, TCP and UDP headers, which gopacket decodes
//	Segment -> Stream.Scan    -> []Span    the messages of one flow, across segment boundaries
//
// A Decoder validates a packet. The caller carries invalid packets verbatim. A Stream holds the state of one flow:
// the next sequence number and, once the protocol is recognised, its Scanner. A Registry lists the protocols that
// can be recognised. Each protocol has its own package, and package builtin registers them.
//
// A TCP flow may begin with a header of the PROXY protocol, in version 1 or 2. Stream.Scan makes that an opaque span,
// and recognises the protocol by the bytes after it.
//
// Most TCP protocols use a Cutter as their Scanner. It follows a message across segments and buffers a split
// header, while the protocol's Framer parses the message. AMQP 0-9-1, whose messages consist of frames that can be
// interleaved, and RESP, whose values must be walked from their first byte, have scanners of their own.
//
// The API uses these terms:
//   - A span is a message, a part of one, or a run of unrecognised (opaque) bytes.
//   - A message's name is its type, such as PUBLISH, and its event is its topic.
//   - A message's front is its header, including the fields that give the topic.
//   - A hole is a per-flow field, such as a packet identifier, that differs between the copies of a message.
//
// Spans are only hints: a wrong span costs bytes on the link, but cannot corrupt a packet. A Stream can therefore
// guess after a gap or in the middle of a connection, and never has to reassemble a payload.
//
// A guess can take a piece of a login for a message, so a span with Guessed set must not have its topic shown. A
// protocol's Logins locates the passwords and tokens in its messages, which the encoder keeps from other devices.
//
// The package uses no goroutine, clock, log or I/O.
//
// Limitations:
//   - A Decoder does not look into fragments, tunnels (GRE, IP in IP, VXLAN), AH or ESP. They are segments
//     without a transport header.
//   - IPv6 jumbograms, packets without a total length (unfinished segmentation offload) and packets with
//     trailing bytes are errors.
//   - A Stream sees only one direction. On an unknown port, a flow whose messages are too small to identify
//     stays opaque, even if the other direction is recognised.
//   - Payload that the protocol encrypts or compresses is opaque.
package parsers
