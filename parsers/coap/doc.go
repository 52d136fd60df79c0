// Package coap parses CoAP over UDP, including resource observation.
//
// parseHeader reads a datagram up to its payload. Three interfaces build on it:
//
//   - Scanner produces one span per datagram on the data path, with its topic and per-flow fields.
//   - Parse returns every option of a message with its offset, for tools and tests.
//   - Layer lets any gopacket program display CoAP.
//
// The topic (Span.Event) of a request is its path: the Uri-Path options, joined by slashes. The topic of a
// notification is its token, which identifies the observation. The token is not part of the span's key, because
// each observer of a resource has a different token but gets the same content. Other responses have no topic,
// because their tokens are usually used only once.
//
// The per-flow fields are the token, the message ID and a notification's sequence number (the Observe option). The
// last two count up.
//
// Section numbers refer to RFC 7252. RFC 7641 defines Observe.
//
// Limitations:
//   - CoAP over TCP and WebSocket (RFC 8323) has different framing and is not supported. DTLS (port 5684) hides
//     the whole message, and OSCORE hides most of it.
//   - The Observe option has a variable length. When it grows by a byte, the message's layout changes and the
//     codec has to learn it again.
//   - A flow has one counter for all Observe numbers and remembers only the last token. Several busy
//     observations between the same two ports therefore compress worse.
//   - The key covers the first 256 bytes of a path and its length. A longer path is not reported as a topic.
//   - On unknown ports, CoAP is recognised only by options that hold text: a path, query or host.
//
// Other programs can use [Parse], or [Layer] with gopacket, as its example shows.
package coap
