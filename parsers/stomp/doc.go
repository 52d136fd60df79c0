// Package stomp parses STOMP 1.0, 1.1 and 1.2.
//
// parseHeader reads a frame's command and headers, which give its type, destination and length. Three interfaces
// build on it:
//
//   - Scanner finds frames on the data path. It handles any split across segments and buffers at most one
//     frame's headers.
//   - Parse returns every header of a frame with its offset, for tools and tests.
//   - Layer lets any gopacket program display STOMP.
//
// A frame's topic (Span.Event) is its destination. A frame ends with a NUL, either after content-length bytes or,
// without that header, at the first NUL. Line endings that follow the NUL in the same segment belong to the frame,
// because some brokers always send one. Line endings at the start of a segment are a heart-beat.
//
// The per-flow fields are the subscription ID, the ack header of a MESSAGE, the ID in an ACK or NACK, and
// receipts. A message-id is a per-flow field only if it is generated per subscriber, as in RabbitMQ, which joins
// subscription, session and number with @@. An identifier that ends in a number is split into a text and a
// counter.
//
// Limitations:
//   - A frame whose headers take more than 4096 bytes is rejected.
//   - Commands may be in lower case, as one client sends them. Header names are case-sensitive.
//   - The header escapes of STOMP 1.1 are not decoded.
//   - A span that ends before the headers are complete gets a placeholder key, and has no name if the command
//     line is incomplete. Later spans get the frame's key.
//   - STOMP over WebSocket is not supported, and the package does not decrypt TLS.
//
// Other programs can use [Parse], or [Layer] with gopacket, as its example shows.
package stomp
