// Package hold decides how long the bytes of a split connection may wait for a frame.
//
//	what the host sends                               how long it waits
//	a message on an urgent topic, or on an unknown    not at all
//	  one if there are urgent topics (topic.go)
//	a message that its sender does not wait for       Window
//	a message that awaits a reply, or may do so       ConfirmWindow
//	  if its sender cannot send another meanwhile     a burst
//	  if that will soon be so (slots.go)              until its reply is just in time
//	  if its sender may have timed out (repeats.go)   a burst
//	a heartbeat of AMQP 0-9-1                         a quarter of its interval, and at most 4 s
//	an MQTT ping inside WebSocket                     a quarter of its interval, ConfirmWindow, and under 3 s
//	anything else: connects, subscriptions, replies,  a burst
//	  other protocols' pings, unrecognised bytes
//	the rest of a message that has begun to cross     a burst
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
// For AMQP, STOMP and MQTT over WebSocket, the gateway reads the negotiated keepalive, and ends every wait before the
// other host would time out.
package hold
