// Package lab builds the networks of the end-to-end tests and the live benchmarks. A lab has real
// brokers and clients, two or more gateways, and a WAN that a test can measure, slow down or cut.
//
// # The network
//
// Every machine is a network namespace, called a [Node], and every cable is a veth pair:
//
//	clients1 --- gw1 ---+                            +--- gw2 --- broker2
//	10.1.0.0/16         |                            |            10.2.0.10
//	fd00:1::/64         +--- wan: bridge or relay ---+            fd00:2::10
//	                    |
//	clients3 --- gw3 ---+
//	10.3.0.0/16
//
// A test can have any number of sites. The gateway of site K has these addresses:
//
//	LAN cable   172.16.K.1/30, with 172.16.K.2/30 at the other end
//	WAN         192.0.2.K/24, fd00:ff::K/64
//	tunnel      10.99.0.K/24, fd00:99::K/64
//
// One node answers for every address of a LAN, so one process can act as hundreds of hosts.
//
// The WAN is a kernel bridge, whose rate [Lab.Shape] limits with tbf. For delay, loss or a filter,
// [Lab.Relay] replaces the bridge with a process that forwards frames. WAN bytes are the kernel's
// counters at the gateway's interface, less 14 bytes for each Ethernet header. Offloads are off
// there, so the counters show the packets that would be on a cable.
//
// # Processes
//
// [Main] moves the test binary into a namespace that has only a loopback interface, so a mistake in
// a test cannot reach the host's network. Only apt and go leave it, through [Download].
//
// Publishers, subscribers and the relay are copies of the test binary, each started with a [Role].
// A test can also open a node's sockets in its own process, with [Node.Dial] and [Node.Inside].
// All processes share one clock. Package sheaf/internal/testbed/check judges what was delivered.
// A benchmark whose clients run in its own process uses a [Tracker] instead.
//
// The brokers are Debian's mosquitto, nats-server, redis-server and RabbitMQ. Each test starts its
// own, with its own files, and leaves the system's services alone.
//
// Tests that mostly wait call [Parallel], and run together after the others. That limits the load
// within one test binary only, so run several packages with go test -p 1.
//
// # Environment
//
// The lab needs root, and the Debian packages that make e2e installs.
//
//	E2E             1 runs the tests, and quick shortens their measurements. Without it, they skip.
//	E2E_SHEAF       names a program to test instead of a fresh build.
//	E2E_SHEAF_SLIM  does the same for the slim build.
//	E2E_SHEAF_DEMO  does the same for sheaf-demo.
//
// # What a test asserts
//
// A test runs once, and asserts behaviour and counts. It waits for conditions with [Eventually],
// and uses time only to detect a hang ([HangGuard]). It logs latency, throughput and recovery time
// as a [Sample], for the benchmarks. The simulator in tools/simulate asserts timing, in virtual time.
package lab
