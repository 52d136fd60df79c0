// Package nats parses the NATS client protocol: INFO, CONNECT, PUB, HPUB, SUB, UNSUB, MSG, HMSG, PING, PONG, +OK
// and -ERR, including the JetStream subjects in them.
//
// parseHeader reads a message's control line, which gives its type, length, subject and other fields. Three
// interfaces build on it:
//
//   - Scanner finds messages on the data path. It handles any split across segments and buffers at most one
//     control line.
//   - Parse returns every field of a message with its offset, for tools and tests.
//   - Layer lets any gopacket program display NATS.
//
// A message's topic (Span.Event) is its subject. The following exceptions let the codec compare messages that
// differ only in their recipient:
//
//   - An inbox, which is any subject that starts with _INBOX, is reduced to its first token.
//   - A JetStream acknowledgement ($JS.ACK.>) is cut off after the stream name. The consumer and its counters
//     are per-flow fields.
//   - SUB and UNSUB have no topic, because subscriptions usually differ only in their subject. Subscriptions to
//     multi-token subjects with the same first token are compared with each other.
//
// PING and PONG are keepalives. However, a client's PING right after its messages is a flush that the application
// waits for, and the engine detects that from the timing. A server's PING is never a flush. A flow's sender is
// known from the first operation that only one side uses.
//
// The per-flow fields are the sid of a MSG, and the consumer, consumer sequence and pending count of a JetStream
// acknowledgement subject, whether in a PUB or in the reply subject of a MSG. So are the client's own inboxes: the
// subject of a MSG or SUB, and the reply subject of a PUB. An inbox in the reply subject of a MSG is not, because
// it belongs to the requester and is the same for all recipients.
//
// Limitations:
//   - A control line with fields may have at most 1024 bytes. INFO, CONNECT and -ERR may have any length.
//     Payloads of more than 64 MiB are rejected.
//   - NATS over WebSocket, the route protocol (RS+, RMSG) and the leaf node protocol (LS+, LMSG) are not
//     supported. After a TLS upgrade, the scanner needs decrypted records.
//   - All subscriptions of a flow share two counters, so the sids of more than two are predicted worse.
//   - A span that ends before the control line is complete gets a placeholder key. Later spans get the message's
//     key.
//   - If a segment ends after a message's first letter, and that is P or H, the message's type is unknown until
//     the next segment.
//     no name until the next segment.
//
// Other programs can use [Parse], or [Layer] with gopacket, as its example shows.
package nats
