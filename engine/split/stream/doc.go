// Package stream carries the bytes of TCP connections that end in the gateways (split mode) over a
// lane. SPEC.md section 16 defines what it sends.
//
//	Stream.Write -> Session.Next -> encoder ... decoder -> Session.Receive -> Stream.Peek
//
// Bytes travel as synthetic TCP segments, so that the codec merges and models them like the hosts'
// own packets. Nothing acknowledges a single segment. A lane delivers its frames in order until its
// epoch ends, and every frame reports how many have been decoded. A [Session] therefore keeps bytes
// until their frame is acknowledged, and sends the rest again in the next epoch.
//
// Each [Stream] has its own credit, so a slow reader holds up only its own connection. The session
// also decides when a frame is due and whether that frame asks for an acknowledgement.
//
// The package has no goroutine, clock or I/O. Times are readings of any monotonic clock. Only a
// [Budget] is safe for concurrent use.
package stream
