// Package simulate runs pairs of whole gateways under seeded faults, in one process and in
// virtual time ([testing/synctest]), and holds them to docs/guarantees.md. It is all tests,
// for Linux.
//
//	make simulate                          seed after seed, until Ctrl-C
//	make simulate SEEDS=10000              seeds 1 to 10,000, on one core
//	make simulate SEED=28 SEEDS=1 TRACE=1  one seed with faults and logs; TRACE=2: and packets
//	go test ./tools/simulate               a fixed number, and each kind of fault alone
//
// # What runs
//
//	hosts --- gateway --- NAT, faults, simnet's link --- gateway --- hosts
//
// Hosts are gVisor's TCP, over IPv4 and IPv6, and speak MQTT with QoS 1: fan-out, telemetry,
// and long messages on the lane for bulk. A gateway is an engine.Gateway with the default
// configuration. Its QUIC runs over quic-go's testutils/simnet, its TLS over gVisor's TCP on
// the same link. A seed chooses the link, the carriers, who calls, the traffic of 60 s, and
// three to six kinds of fault (fault_test.go). idle_test.go has pairs with nothing to carry,
// for hours, behind NATs that forget.
//
// # What is a finding
//
//   - A packet comes out that did not go in, byte for byte; or twice; or after a later one of
//     its flow.
//   - A connection breaks, or a message or its acknowledgement is wrong or missing in the end.
//   - A lane stands still for too long while there is a way: in a mix 8 s and 20 round trips,
//     twice that in one with loss, and 30 s more towards a gateway that alone can call and may
//     be idle (240 s where its keepalive cannot tell).
//     kinds_test.go has the bounds for each fault alone.
//   - A gateway blames its peer or itself: digest, malformed frame, limit, version, panic.
//   - Under mild faults alone an epoch ends, or a packet is dropped or refused.
//   - After the faults a gateway is not up, over its preferred carrier.
//   - A gateway takes more than 2 s to stop, or leaves a goroutine behind.
//
// # Exact replay
//
// Go's runtime leaves to chance which goroutine runs, which case of a select is taken, and the
// order of timers and maps. So the tests build themselves a second time, with an overlay that
// has the seed decide all that (overlay_test.go, testdata/seeded.go), and run that program.
// The first such build takes a minute or two. The overlay also lets a gateway stand still, as
// under SIGSTOP, and its wall clock jump. With the same code, Go and kind of processor a seed
// gives the same packets at the same nanoseconds.
//
// # Limitations
//
// Computing takes no time, and a goroutine is not interrupted until it blocks: data races and
// overload are for other tests, and flags such as -race do not reach the second build.
// Functions of [time.AfterFunc] belong to no gateway: they run while it stands still, and see
// no jump. There is no TUN device, userspace stack, guest or opened TLS, and the link is IPv4.
package simulate
