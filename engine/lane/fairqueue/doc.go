// Package fairqueue holds the IP packets that wait for a lane's encoder.
//
// The scheduler is that of RFC 8290: packets are hashed to flows, flows share the link by
// deficit round robin, and sparse flows go first. A flow is never reordered.
//
// The drop policy is not CoDel, whose 5 ms target is shorter than one packet's
// transmission time on a slow link. A packet is dropped in these cases:
//
//   - The queue exceeds its size. The largest flows lose their oldest packets.
//   - The packet exceeds the maximum age. The last 16 kB of an established TCP connection
//     are kept for two minutes instead, so that the connection resumes right after an
//     outage and does not wait for its host's retransmission timer.
//   - The packet is a TCP retransmission whose original has been queued for the age
//     given to New.
//
// A super-segment counts as its segments, and is dropped as one. It is split when it reaches the head of its
// flow, if the lane cannot take it whole or a part of it must be kept through an outage.
//
// The package has no clock. Callers pass the time.
package fairqueue
