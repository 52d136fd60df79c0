// Package tlsproxy adds TLS to either side of a relayed connection.
//
// A [Server] terminates a client's TLS on the tunnel side, and can describe the session to the
// backend in a PROXY protocol header. An [Upstream] connects to a server by name, with or without
// TLS, and reports how the server reacted. It also corrects the TLS flags of NATS. An [Interception] stands between
// a client and the server that it asked for, and decrypts only if both would agree. All keep the relay's property
// that an idle connection holds no copy buffer.
package tlsproxy
