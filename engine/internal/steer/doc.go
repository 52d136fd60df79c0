// Package steer decides at a site whether the connections to an adopted server use the tunnel or their direct path,
// and moves them from one to the other.
//
// Adopted devices worked before sheaf, so they use the tunnel only while that works. Each server has a selector
// (selector.go), a state machine without I/O that chooses the path. A [Site] observes the hub for the selectors, and
// takes each server through these phases:
//
//	direct ---> entering ---> tunnel ---> leaving ---> direct
//
// A connection cannot change its path, because the server would see another address. It is therefore reset:
//
//   - While entering, the host already sends the server's packets to the gateway. The gateway prompts the client of
//     each connection that the kernel knows to send a segment, and answers every segment of an unknown connection
//     with a reset.
//   - While leaving, the gateway resets the connections that it has carried (flows.go). The host's rules stay a
//     little longer, because strict rp_filter would drop the resets otherwise.
//
// plan.go lists the servers that a site cannot adopt. Their path is left alone.
//
// # Limitations
//
//   - If the kernel does not track connections, another host's direct connection is reset only when that host next sends.
//   - A gateway that is killed resets nothing. Its next start does that.
package steer
