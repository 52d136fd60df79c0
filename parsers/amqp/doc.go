// Package amqp parses AMQP 0-9-1, the protocol of RabbitMQ. AMQP 1.0 is a different protocol, in package amqp10.
//
// parseHeader reads the start of a frame, as far as its type, length, routing key and per-flow fields. Three
// interfaces build on it:
//
//   - Scanner finds messages on the data path. It handles any split across segments and buffers less than a
//     kilobyte.
//   - Parse returns every field of a frame with its offset, for tools and tests.
//   - Layer lets any gopacket program display AMQP.
//
// A message with content consists of a method frame, a content header frame and any number of content body frames.
// Adjacent frames of one message in a segment form one span. Its topic (Span.Event) is the exchange, a slash and
// the routing key. Every other frame is a message of its own.
//
// Section numbers refer to the Advanced Message Queuing Protocol Specification, version 0-9-1 of 2008. RabbitMQ's
// additional methods are supported too.
//
// Limitations:
//   - The protocol headers of AMQP 0-8, 0-9 and 0-10 are not recognised. 0-8 and 0-9 can still be recognised in
//     the middle of a connection, because most of their frames are the same.
//   - Only one message with content is tracked at a time. If channels interleave their frames, the remaining
//     frames of the interrupted message count as separate messages without a topic.
//   - A span can mark six per-flow fields, so the channel numbers of the second and later body frames count as
//     content.
//   - Delivery tags are predicted per flow, not per channel, so they compress worse on a connection with several
//     busy channels.
//   - Consumer tags of more than 63 bytes count as content.
//   - A span that ends before the routing key is complete gets the key of a message without a topic. Later spans
//     get the message's key.
//   - Content body frames of more than 256 MiB, and other frames of more than 1 MiB, are rejected.
//
// Other programs can use [Parse], or [Layer] with gopacket, as its example shows.
package amqp
