// Package dialogue determines whether a device could use its connection to a broker. It looks mainly at the order
// and timing of each side's messages, so it also works on TLS records, and gives comparable results on every way.
// In plaintext, package reply also reads the answer to a login of MQTT, NATS, AMQP or STOMP, also inside WebSocket.
//
//	handshaking --> greeted --> asked --> answered
//	 (TLS only)     the client   the server   the client speaks again, or
//	                logs in      answers      stays: the connection is used
//
// A connection that ends earlier has failed, or has an unclear outcome if TLS may hide a success.
// A TLS handshake with a gateway does not count as an answer from the broker.
//
// Two kinds of client are presumed to be admitted before the server has answered their login. One is seen to send its
// message together with its login, expects no acknowledgement, and closes the connection itself. The other logs in
// inside a WebSocket that the server has opened. Such a client has failed only if the server is then seen to refuse it.
//
// [GreetingOf] recognises what a client sends before the server's first bytes, and so whether that may be sent twice.
//
// # Limitations
//
//   - In encrypted TLS 1.3, a session ticket looks like an answer, and a refusal like an acceptance. A client's
//     CertificateVerify looks like its login.
//   - A client that leaves before any answer counts as logged in if the server drops its message without a refusal.
//     A close without a reply is only reported as a sign, which [Watcher.Pace] can follow up.
//   - Any answer counts as success in any other protocol, and in a WebSocket whose messages are compressed.
//   - All programs that open a WebSocket look the same, unless their ClientHellos differ.
package dialogue
