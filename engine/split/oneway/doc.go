// Package oneway finds the messages of AMQP, STOMP and MQTT over WebSocket that nothing answers.
//
// A frame with such messages need not ask for an acknowledgement, because the next frame reveals its loss. That saves
// one packet in two, but a loss is repaired later. A message therefore counts as one-way only if its connection shows it:
//
//	protocol    a one-way message                   a message that is answered, or is an answer
//	AMQP 0-9-1  basic.publish                       after confirm.select or tx.select on its channel, or if mandatory
//	            basic.deliver                       after a basic.consume without no-ack on its channel
//	AMQP 1.0    a settled transfer                  with a state, which a transaction gives it
//	STOMP       SEND                                with a receipt or a transaction
//	            MESSAGE                             after a SUBSCRIBE whose ack is not auto
//	MQTT        PUBLISH at QoS 0, inside WebSocket
//	any                                             with a reply address or a correlation ID
//
// If a host gets a message with a reply address and no correlation ID, its answer looks like any other message. None of
// that host's messages count as one-way for the next five minutes.
//
// A [Conn] follows both directions from their first bytes, directly on TCP or inside WebSocket. It reads the head of
// each unit and counts the rest. Unlike the codec's scanners it never guesses a boundary, and gives up at the first
// byte that it cannot read. The package has no goroutine, clock or I/O.
//
// Package beat cuts the same protocols, but shares only the parser of WebSocket's frame header, in package wsframe.
// The boundaries of beat are part of the wire format, and both gateways must give up at the same byte.
// This package reads whole headers for a guess that only the sender makes.
//
// # Limitations
//
// A call counts as one-way if only its body or its topic says that it is one. So does its answer. The reverse
// mistake only costs a packet, and is made in these cases:
//
//   - The connection begins with a PROXY header, or its first bytes are missing from a capture.
//   - WebSocket compresses a message, or carries another protocol, such as SockJS.
//   - The head of a unit has exceeded maxHead or maxPieces.
//   - An AMQP 0-9-1 channel has a number above 63.
//   - An AMQP 1.0 message takes several transfers.
package oneway
