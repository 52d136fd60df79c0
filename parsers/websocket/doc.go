// Package websocket parses WebSocket frames (RFC 6455) and the messages of an inner protocol, such as MQTT, that
// they carry.
//
// parseHeader reads a frame header, and parseUpgrade reads the HTTP request or response that starts a connection.
// Three interfaces build on them:
//
//   - Scanner finds messages on the data path, however they are split across frames and segments. It unmasks the
//     frames and passes their content to the inner protocol's scanner.
//   - Parse returns a frame's fields and its unmasked payload, for tools and tests.
//   - Layer lets any gopacket program display WebSocket.
//
// The package offers two kinds of protocol for a Registry. Over(mqtt.Protocol(), ...) is "mqtt-ws", whose message
// types, topics, classes and per-flow fields come from the MQTT scanner. Protocol() is "websocket", for
// connections that carry anything else. Its messages are TEXT and BINARY, each counted once however many frames it
// has. Both also report UPGRADE, CLOSE, PING and PONG under these names, so that reports do not show them as MQTT.
// Sec-WebSocket-Protocol decides between the two: "mqtt" and "mqttv3.1" both start with the inner protocol's name.
// If the upgrade was not seen, the frames' content decides. Ordinary HTTP matches neither.
//
// A span holds one inner message or part of one, together with any frame header that precedes it. In masked
// frames, which clients send, the span's first hole is a parsers.HoleMask. It covers the four key bytes if they
// are in the span, and otherwise has length 0. It uses the last per-flow counter, which inner protocols must leave
// free.
//
// Limitations:
//   - Compressed messages (permessage-deflate) are delimited, but not decompressed.
//   - WebSocket over HTTP/2 is not supported, and the package does not decrypt TLS.
//   - In the middle of a connection on an unknown port, "websocket" is recognised only by text frames, and
//     "mqtt-ws" only by a whole message.
//   - A client that does not announce the inner protocol, in violation of [MQTT-6.0.0-3], is classified as
//     "websocket".
//   - Frames of more than 1 GiB and HTTP headers of more than 64 KiB are rejected.
//   - A scanner keeps an unmasking buffer as large as the largest masked segment.
//   - If a segment ends inside a frame header, that span is named after the frame's opcode.
//
// Other programs can use [Parse], or [Layer] with gopacket, as its example shows.
package websocket
