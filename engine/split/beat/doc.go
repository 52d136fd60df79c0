// Package beat keeps the keepalives of AMQP, STOMP, NATS and WebSocket off the link in split mode.
//
//	host --beat--> near gateway ~~ pace ~~> far gateway --beat--> other host
//	     <-answer-              <~ stalled ~            <-answer-
//
// A beat is what a host sends while it is idle: a heartbeat, or a ping that gets an answer. Each gateway is the near
// one for its own host's beats, and the far one for those of the other host.
//
// The first beats cross, and the last of them takes a hint along: the pace at which the far gateway is to repeat the
// beat. The near gateway then takes the following beats out, and withdraws the pace as soon as its host is overdue. The
// hosts' own timeouts still decide when a connection ends. If beats have answers, the near gateway gives those, and
// the far one removes the answers to its own beats.
//
// Three rules make a wrong guess harmless (source.go):
//
//   - A beat is only taken out if the pace is shorter than the silence that its host has just kept. The other host
//     therefore sees no longer silence than it would without the gateways.
//   - In any doubt, the beat crosses. No beat and no answer is dropped without a replacement.
//   - A ping of NATS or WebSocket is a barrier, whose answer confirms the messages before it. Such a ping is only
//     answered locally if the other host has already confirmed all those messages, and if it comes from a timer.
//
// A gateway inserts a beat or an answer only between whole messages of both layers, although the specifications also allow
// that between the frames of AMQP and the fragments of WebSocket. A beat that a host itself sends there crosses.
//
// A repeated WebSocket ping has the payload of the last real one, because some hosts cope with no other (merging.go).
// Unless the protocol inside is known, a ping with a payload crosses until that has proved constant or random (payload.go).
// On a connection without pings, unsolicited pongs are heartbeats (pongs.go). Both gateways count the beats that cross,
// by reason (reason.go).
//
// A dialect only says where a protocol's units end, and which of them are beats (dialect.go). Both gateways cut the
// same bytes with it, so they agree on the boundaries. WebSocket has beats of its own and carries another dialect, so a
// connection has two layers. The state of a connection does not grow with its units. The package has no goroutine,
// clock or I/O. Section 16.9 of engine/wire/SPEC.md has the rules.
//
// A gateway that restarts goes on repeating, and the peer does so too. The host's next beat crosses and withdraws the
// pace, which is then learnt again (saved.go).
//
// # Why MQTT over TCP has its own package
//
// This package learns a pace by watching, and takes no interval from a handshake. Package keepalive reads MQTT's CONNECT instead. It
// can therefore answer a client's very first ping, and serve clients that ping too rarely to pay for a heartbeat. The
// CONNECT also gives split mode the client's identity and its
// limit of messages in flight. The two packages share the stream's hint, the heartbeat, and the test for a link in doubt.
//
// # Limitations
//
//   - Beats inside WebSocket cross if an extension such as permessage-deflate was negotiated, or if they share a frame.
//   - All beats of an AMQP host cross once it has interleaved more than 32 messages, or sent a transfer that cannot be read.
//   - WebSocket pings cross if the protocol inside has heartbeats, because the pongs of repeated pings could keep a host
//     from sending those (hush.go). In an unknown protocol, a heartbeat that has never been sent, or that differs each
//     time, is not recognised. A reading of one byte, or a short one that repeats, is mistaken for a heartbeat.
//   - Repeated beats inside WebSocket can keep a host from pinging, if it pings only after a silence between the pace
//     and the beats' real interval.
//   - Four bytes of a hash or of ciphertext are taken for random ones, and so is a number whose steps vary by more than
//     a 32nd of its range. If random payloads give way to data, up to ten further pings look random too. Random payloads
//     of another length cross.
//   - Unsolicited pongs cross once either host has sent a ping.
//   - A WebSocket host that needs more than half of the pace for each ping gets only the real ones (slowness.go). Until
//     that is noticed, a pong that takes over 5 s can cross although it answers a repeated ping. A host that needs about
//     the whole pace does not catch up while the other host keeps sending messages.
//   - A WebSocket host whose pong lacks the payload of a gateway's ping gets no further such pings. That one pong crosses.
//   - A WebSocket host that takes more than half the interval for each ping can fall behind, and its pongs then come late.
//   - If a broker puts the PINGRESP for a gateway's ping into one WebSocket frame with other packets, the client gets it.
//   - The round trip that a host measures with a regular ping is that of its local network.
//   - A NATS flush that follows no message is answered locally if it falls within about a second of the timer's ping.
//   - A NATS connection is reset if its host sends an unknown operation while it owes a gateway a PONG. That PONG could
//     not be found any more, and the other host would take it for the answer to a flush.
//   - Leaf nodes of NATS, NATS inside WebSocket, SockJS and connections with a PROXY header are not followed.
package beat
