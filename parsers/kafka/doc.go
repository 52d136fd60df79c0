// Package kafka parses the requests and responses of Apache Kafka.
//
// parseHeader reads the start of a message, as far as its type, length, topic and per-flow fields. Three
// interfaces build on it:
//
//   - Scanner finds messages on the data path. It handles any split across segments and buffers at most a
//     request's header and first topic.
//   - Parse returns a message's header and the positions of a Produce request's record batches, for tools and
//     tests.
//   - Layer lets any gopacket program display Kafka.
//
// A request is named after its API key. The topic (Span.Event) of a Produce or Fetch is its first topic name or,
// from version 13 on, topic ID. A response does not identify its API, so it is named RESPONSE and has no topic.
//
// The per-flow fields are the correlation ID, which counts up, the client ID, and the session ID and epoch of a
// Fetch request.
//
// A flow's direction is inferred from its messages. A message counts as a request if all examined fields are valid
// for one, and otherwise as a response.
//
// The format is defined in the Kafka protocol guide, "The Messages".
//
// Limitations:
//   - On unknown ports, Kafka is recognised only by its requests.
//   - Record batches are not parsed or decompressed, and count as body. Parse reports their positions and
//     compression codecs.
//   - Only a request's first topic is reported, and none if its header has tagged fields.
//   - A client ID or transactional ID of more than 512 bytes is rejected. A client ID of more than 64 bytes
//     counts as body.
//   - After a loss, a response is found only at the start of a segment.
//   - The raw tokens that follow a SaslHandshake of version 0 are not requests, and stay opaque.
//   - A span that ends before the topic is complete gets a placeholder key. Later spans get the message's key.
//   - Messages of more than 256 MiB are rejected.
//
// Other programs can use [Parse], or [Layer] with gopacket, as its example shows.
package kafka
