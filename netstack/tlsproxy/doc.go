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
//   - [RecordCutter] and [ReadLimit] keep the buffers for records small, in the devices and in a gateway.
//   - [NATSConn] lets a TLS client reach a NATS server, which sends a line before the handshake.
package tlsproxy
