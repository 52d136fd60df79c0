// Package hold decides how long the bytes of a split connection may wait for a frame.
//
//	what the host sends                               how long it waits
//	a message on an urgent topic, or on an unknown    not at all
//	  one if there are urgent topics (topic.go)
//	a message that its sender does not wait for       Window
//	  of AMQP, STOMP or MQTT over WebSocket           ConfirmWindow
//	a message that awaits a reply, or may do so       ConfirmWindow
//	  if its sender cannot send another meanwhile     a burst
//	  if that will soon be so (slots.go)              until its reply is just in time
//	  if its sender may have timed out (repeats.go)   a burst
//	a heartbeat of AMQP 0-9-1                         a quarter of its interval, and at most 4 s
//	an MQTT ping inside WebSocket                     a quarter of its interval, ConfirmWindow, and under 3 s
//	anything else: connects, subscriptions, replies,  a burst
//	  other protocols' pings, unrecognised bytes
//	the rest of a message that has begun to cross     a burst
//	the rest of a write that has filled its stream    its window, and at most MQTT's keepalive, or
//	                                                  until another protocol's next keepalive
//	a SYN without data                                25 ms
//	  if its client awaits the server's answer        2 ms, and so does that answer (package stream)
//	an MQTT client's FIN after its DISCONNECT         10 s
//
// All of these are limits, because a frame takes along whatever waits. A wait also ends before the other host
// would miss a keepalive (silence.go). The package has no goroutine, clock or I/O.
//
// A gateway sends as soon as one message reaches its maximum delay, or when the waiting data fills a packet. It then
// sends everything that is waiting.
//
// A message does not wait for confirm_window if its sender seems to be blocked, for example because it has reached its
// limit of messages in flight. If a device waits for each reply and does not time out, only the first message of a
// burst therefore waits for the window. The gateway infers a device's timeout from what the device does next, so it
// misses a device that gives up without repeating its message.
//
// The messages of AMQP, STOMP and MQTT over WebSocket count as requests, whose frames ask for an acknowledgement, unless
// package oneway finds that nothing answers them. That changes no wait. An urgent message stays a request, and so does
// one whose late repair could exceed the keepalive. Inside WebSocket, the messages of AMQP and STOMP have unknown topics,
// and wait for a burst.
//
// # Keepalives
//
// A host sends no keepalives while it sends messages. If a gateway held those messages for too long, the other host
// would therefore end the connection. A [Handshake] reads from a connection's first bytes how long each host may be
// silent, and every wait ends before that limit. It knows AMQP 0-9-1, AMQP 1.0 and STOMP, also inside WebSocket, and
// MQTT inside WebSocket. MQTT over TCP needs no limit, because the broker's gateway pings in the client's place.
//
// A connection has no known limit if it begins with a PROXY header, if WebSocket compresses its handshake, or if
// that handshake exceeds maxHandshakeBytes or maxHandshakeWrites. A handshake has passwords, so a gateway that restarts in
// the middle of one does not save it. That connection's messages then wait only for a burst.
//
// # Urgent topics
//
// A message counts as urgent if its topic is unknown, which it is in these cases:
//
//   - The topic has 256 bytes or more.
//   - An MQTT 5 topic alias is above 64, or lies beyond the message's first 1,024 bytes. After a message that may have
//     assigned an alias there, each alias is unknown until it is assigned again.
//   - An AMQP 1.0 link has no address, or a client that has logged in with SASL sends on a link without a target.
//   - A ZeroMQ message has only one frame.
//   - A Kafka request has several topics or, as from Kafka 4.1, a topic's ID.
//
// In STOMP and AMQP 1.0, the gateway compares a name both as it was sent and as brokers read it. It does not read the
// to or subject of an AMQP 1.0 message.
//
//	reading                                 filter      also selects
//	STOMP's escapes                         alarm:fire  /topic/alarm\cfire
//	RabbitMQ's percent-encoding             alarm/#     /exchanges/amq.topic/alarm%2Ffire
//	ActiveMQ's >, which includes the parent alarm.>     /topic/alarm
//	ActiveMQ's lists                        alarms      /queue/alarms,/queue/log
//	Artemis's fully qualified queue names   alarms      alarms::q1, plant::alarms
package hold
