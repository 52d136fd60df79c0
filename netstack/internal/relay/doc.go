// Package relay copies bytes between two connections, and preserves half-close, reset and
// backpressure.
//
// Each connection is an [End]. [Socket] is the end for a socket of the host, and [StreamEnd] is the
// end for a [Stream], which is the tunnel side of a connection. An idle end holds no buffer.
// [Pace] makes an end keep to the quota of an MQTT broker.
//
// At a restart, a [Relay] is frozen and saved, and the gateway's next process continues each of its ends as a [Resumed].
//
// The package does not know what carries a stream. The gVisor stack and split mode both
// provide them.
package relay
