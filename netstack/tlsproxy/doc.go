// Package tlsproxy adds TLS to either side of a relayed connection.
//
// A [Server] terminates a client's TLS on the tunnel side, and can describe the session to the
// backend in a PROXY protocol header. An [Upstream] connects to a server by name, with or without
// TLS, and reports how the server reacted. It also corrects the TLS flags of NATS. An [Interception] stands between
// a client and the server that it asked for, and decrypts only if both would agree. All keep the relay's property
// that an idle connection holds no copy buffer.
//
// Other TLS endpoints of sheaf share these parts:
//
//   - [CanAnswer], [RecordLimit] and [ServerName] say whether crypto/tls can serve the sender of a ClientHello, with
//     how large records, and which server it asks for.
//   - [RecordCutter] keeps the devices' buffers for records small.
//   - [Conn] is a session that can be saved, which [Resume] continues in the gateway's next process.
//   - [NATSConn] lets a TLS client reach a NATS server, which sends a line before the handshake.
//
// # Limitations
//
//   - A session with a CBC suite cannot be saved, and none can in the slim build.
//   - A session that has been resumed in TLS 1.2 can be saved only by a server whose settings have WrapSession and
//     UnwrapSession.
package tlsproxy
