// Package e2e tests the built program on a network of its own: real brokers and
// clients, two or more gateways with TUN devices, and a WAN between them that is
// measured, narrowed, delayed or cut.
//
// Every machine is a network namespace, every cable a veth pair:
//
//	clients ---- gwA ---+                           +--- gwB ---- broker
//	10.1.0.0/16         |                           |             10.2.0.10
//	fd00:1::/64         +--- wan: bridge or relay --+             fd00:2::10
//	                    |
//	clients3 --- gwC ---+    clients, gwA: as many sites as a test wants
//	10.3.0.0/16
//
//	lan cables   172.16.K.1/30 at the gateway, 172.16.K.2/30 behind it
//	wan          192.0.2.K/24, fd00:ff::K/64
//	inside       10.99.0.K/24, fd00:99::K/64, the gateways' own addresses
//
// A LAN's machine answers for every address of its prefix, so that one process
// can be hundreds of hosts. The WAN is a kernel bridge, its ports shaped by tbf
// where a test wants a rate; where it wants delay, loss or a filter, it is a
// process that carries frames between two ports. Bytes on the WAN are what the
// kernel counts at the gateway's interface, less the 14 bytes of each Ethernet
// header; offloads are off there, so that a packet counted is a packet sent.
//
// The test binary itself runs in a namespace that has only a loopback interface, so that a mistake
// in a test cannot reach the host's network. Only apt and go leave it, to download what the tests
// need (isolation_test.go).
//
// The processes inside, publishers, subscribers, the relay, are this package's
// test binary run anew with a role (TestMain). What they measure they write to
// their output as JSON. All clocks are one machine's.
//
// What arrived is judged by sheaf/tools/checker/check. In tests of mishaps its clients
// run in the test's own process, with sockets of the namespaces, and as many go past the tunnel
// over the same WAN at the same time. Tests that mostly wait run side by side, each in its own
// lab, after all others.
//
// The brokers are Debian's: mosquitto, nats-server, redis-server and RabbitMQ, each
// started by its test in the namespace of its LAN, with configuration and files of
// its own. The system's services, if there are any, are neither used nor touched.
//
// Virtual machines are real ones, in QEMU: the kernel of Debian's linux-image-cloud-amd64,
// downloaded and not installed, and an initramfs that the test writes, whose only program is
// sheaf/e2e/guest. A test tells it over a serial port what to do, as sheaf/e2e/order
// describes. KVM is used where E2E_KVM is 1; otherwise QEMU emulates, and a guest takes
// 3 s to boot, and some hundred microseconds for what a host does in ten. A guest has a NIC at
// a port of each kind, and uses one at a time, so that it need be booted only once.
//
// For TLS each test makes an authority and certificates of its own. Key logs are on
// /dev/shm, and are written by the broker, with the library in tools/keylog/preload that has
// OpenSSL do so, or by the clients beside their gateway where the broker has no OpenSSL.
//
// The tests need root, and the Debian packages mosquitto, mosquitto-clients,
// nats-server, redis-server, rabbitmq-server, iproute2, ethtool, tcpdump,
// iputils-ping, traceroute, iperf3, nftables, openvpn, openssl and qemu-system-x86:
// make e2e installs them.
// What guests boot is fetched from Debian's archive by the tests.
// They are skipped unless E2E is 1 in the environment, or quick for shorter
// measurements; then it is a failure if something is missing. E2E_SHEAF names a
// program to test instead of the one that is built, E2E_QEMU an emulator instead of
// qemu-system-x86_64.
//
// # What a test asserts
//
// A test runs once and asserts behaviour and counts. It waits for conditions, and uses time
// only as a guard against hanging (hangGuard). It skips only if a prerequisite is missing.
// Latency, throughput and recovery time are logged as samples (sample_test.go). The simulator
// in tools/simulate asserts timing, in virtual time.
//
// # Benchmarks
//
// make bench-live carries each workload (workload_test.go) over sheaf and its peers
// (rival_test.go), each pair in a new lab, and repeats the tests that are listed as scenarios
// (bench_test.go). It prints medians with their range, compares them with the limits in
// bar_test.go, and writes bin/bench-live.json and its files in docs/data. With LIVE it measures
// a part, and leaves those files alone unless LIVE includes -page ../docs/benchmarks.md:
//
//	make bench-live LIVE="-workloads 'idle-.*' -ways 'plain|metered' -length 2m -rtt 600ms"
//	make bench-live LIVE="-scenarios 'tls.*' -rounds 5"
//	make bench-live LIVE="-workloads 'fan-out-100|bulk' -ways 'sheaf|previous' -previous /usr/bin/sheaf"
//
// make bench-sites measures the monthly bytes of ordinary sites (sitesbench_test.go), make bench-links
// measures slow links (linksbench_test.go), and make bench-fleet measures one hub with many sites
// (fleetbench_test.go). Each writes its file in docs/data, and the tables that quote it. SITES, LINKS
// and FLEET select a part in the same way:
//
//	make bench-sites SITES="-sites.names 'plc|idle30' -sites.duration 20m"
//	make bench-links LINKS="-links.profiles 'geo.*' -links.loads 5x10s -links.duration 20m"
//	make bench-fleet FLEET="-previous /usr/bin/sheaf -fleet.sites 100 -fleet.peers 1000"
//
// make bench-sites fails if a message is lost, repeated or reordered, if split mode exceeds a limit,
// or if replay is off by more than 15 % apart from keepalives. The column "missed" of make bench-links
// names the limits that sheaf exceeded (linksreport_test.go):
//
//   - delivery: a message did not arrive.
//   - p99: the p99 latency exceeds 1.25 times plain's plus 50 ms. Parentheses mean that the excess is
//     within sampling error.
//   - bytes: sheaf sent more than plain. For the loads 1x30s and cmd, set-up and keepalives are allowed
//     on top.
//
// Counting begins when all clients are connected, so it excludes handshakes but includes
// what sheaf has to learn about the traffic. CPU time and memory are the sums for the
// tunnel's processes at both ends. Brokers use their defaults, including Nagle's algorithm
// in mosquitto. One machine runs everything, so clients, broker and gateways share its cores.
package e2e
