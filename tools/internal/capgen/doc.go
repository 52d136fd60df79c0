// Package capgen generates pub-sub traffic as a gateway on the broker's network would see it.
// The output is a sequence of raw IP packets with timestamps, and is always the same for the same Config.
//
// A workload runs as a discrete-event simulation. The broker and the client hosts have clocks.
// Connections keep the state that Linux TCP shows on the wire: initial sequence numbers, timestamp offsets,
// IP identification, windows and delayed acknowledgements. The applications exchange MQTT 3.1.1 messages over them:
//
//	workload  --events-->  sim  --transmit-->  conn  --segment-->  emit(time, packet)
//
// Packets are emitted in chronological order. The output does not depend on the machine, because the random numbers
// are seeded, the wall clock is not used, and all values are integers. Memory use grows with the number of connections,
// not with the number of packets. The flows workload keeps no state per flow at all.
//
// Clients have the addresses 10.1.x.y or fd00:1::n, and their packets arrive with a TTL of 62.
// The broker has the address 10.2.0.10 or fd00:2::10, and its packets have a TTL of 64.
// It listens on port 1883, or on port 9001 for WebSocket.
//
// # Limits
//
// The regular workloads have no loss, reordering, retransmissions or zero windows,
// and the broker sends without Nagle's algorithm. Publishers on the broker's network do not appear in the capture.
// The odd workload covers those TCP events, and many packets that never occur on a healthy network.
package capgen
