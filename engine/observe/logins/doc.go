// Package logins follows what brokers answer to the clients whose connections cross to one peer.
//
//  1. The lanes pass each TCP packet to [Table.Observe], with the spans that the codec's parsers have found.
//     The segments of split mode look like packets, and decrypted TLS and WebSocket frames have the same spans.
//  2. A conn follows a connection's opening and its end (conn.go, handshake.go, states.go),
//     and its MQTT messages (requests.go, answers.go). Package reply reads the logins of NATS, AMQP, STOMP and
//     WebSocket (reading.go), and the spans show the errors after those (protocols.go, errors.go).
//  3. Its results go to a client, which outlives the connection (client.go). If its logins cannot be read, a client is
//     judged by whether its connections keep ending at once (visits.go, exchange.go).
//  4. [Table.Report] returns the evidence, which package health puts into words.
//
// Both gateways see the same bytes, so they need not tell each other anything. Of a CONNECT, only the client
// identifier is kept, and of other logins nothing. A connection that has sent nothing from a probe's port is never a client.
//
// The package has no goroutine or I/O. It allocates for a login and for an error, but not for other packets.
//
// # Limitations
//
//   - Only the TCP connection is seen of other protocols. Of TLS that stays encrypted, the handshake is seen too.
//   - A client of another protocol that is refused from its first connection on looks like a health check, unless the
//     answer is an error of Redis or HTTP. A success of another program at its address hides its errors, and so does
//     a connection that it keeps open.
//   - A health check that expects an error for a GET of another path than the root looks like a refused client.
//   - A WebSocket with a program's own messages, or with compressed NATS or AMQP, counts as let in unless the server
//     closes it at once. Only an error code in that close shows a refusal. With compressed MQTT, the login is unseen.
//   - A client whose WebSocket upgrade is redirected counts as unseen, whether or not it follows the redirect.
//   - Only MQTT's acknowledgements are followed. The errors after a login are not read in AMQP 1.0, nor in NATS, AMQP
//     or STOMP inside WebSocket.
//   - On a port that is not a broker's, a connection is followed from its login, so TLS is not noticed there.
//     Until the parsers recognise the broker's side, its answers are read only if they fill whole segments.
//   - Clients at one address that send no MQTT identifier share their results.
//   - After a gap in the broker's bytes, the messages that awaited an acknowledgement are forgotten.
package logins
