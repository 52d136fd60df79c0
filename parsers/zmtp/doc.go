// Package zmtp parses ZMTP 3.0 and 3.1, the protocol of ZeroMQ sockets over TCP.
//
// parseHeader reads the start of a greeting, a command or a message's first frame, as far as its type and topic.
// Three interfaces build on it:
//
//   - Scanner finds messages on the data path. It handles any split across segments and buffers at most a few
//     hundred bytes.
//   - Parse returns the frames of a message with their offsets, for tools and tests.
//   - Layer lets any gopacket program display ZMTP.
//
// A message ends with the first frame that lacks the MORE flag. The topic (Span.Event) of a multi-frame message is
// its first frame, by the convention of publishers. The topic of a subscription is the subscribed prefix, whether
// it is sent as a command (3.1) or as a message that starts with 1 or 0 (3.0).
//
// Section names refer to ZeroMQ RFC 37, ZMTP 3.1. RFC 23 defines 3.0.
//
// Limitations:
//   - ZMTP has no well-known port. It is recognised by its greeting and by the commands READY, SUBSCRIBE and
//     CANCEL. In the middle of a connection there is little evidence, so the port needs a binding.
//   - ZMTP 1.0 and 2.0 have different framing and are not supported. The CURVE mechanism encrypts messages, and
//     GSSAPI may.
//   - A single-frame message has no topic, because only its subscribers know where the topic prefix ends.
//   - A 3.0 subscription is recognised only if the flow's handshake was seen.
//   - The key covers the first 256 bytes of a topic and its length. A longer topic is not reported.
//   - A span that ends before the topic is complete gets a placeholder key. Later spans get the message's key.
//   - Frames of more than 256 MiB are rejected.
//
// Other programs can use [Parse], or [Layer] with gopacket, as its example shows.
package zmtp
