// Package bench holds the benchmarks that run in the lab of sheaf/internal/testbed/lab. It also has
// the tests that share their workloads, which make e2e runs.
//
// Each benchmark writes its file in docs/data, and the tables that quote it. A make variable selects
// a part of the benchmark. The files then stay unchanged, unless the variable includes the page
// flag, such as -page ../../docs/benchmarks.md. Relative paths start at this folder.
//
// Counting begins when all clients are connected. It therefore excludes handshakes, but includes the
// time in which sheaf learns the traffic. CPU time and memory are summed over both ends of the
// tunnel. Brokers use their defaults, including Nagle's algorithm in mosquitto. Clients, brokers
// and gateways share the cores of one machine.
//
// # Workloads and scenarios
//
// make bench-live carries each workload (workload_test.go) over sheaf and over its alternatives
// (ways_test.go), each in a new lab. It also repeats the tests in scenarios_test.go. It prints
// medians with their range, compares them with targets_test.go, and writes bin/bench-live.json.
//
//	make bench-live LIVE="-workloads 'idle-.*' -ways 'plain|metered' -length 2m -rtt 600ms"
//	make bench-live LIVE="-scenarios 'tls.*' -rounds 5"
//	make bench-live LIVE="-workloads 'fan-out-100|bulk' -ways 'sheaf|previous' -previous /usr/bin/sheaf"
//
// # Sites
//
// make bench-sites measures the monthly bytes of ordinary sites. It fails if a message is lost,
// repeated or reordered, if split mode exceeds a limit, or if replay is off by more than 15 % apart
// from keepalives.
//
//	make bench-sites SITES="-sites.names 'plc|idle30' -sites.duration 20m"
//
// # Links
//
// make bench-links measures slow links.
//
//	make bench-links LINKS="-links.profiles 'geo.*' -links.loads 5x10s -links.duration 20m"
//
// Its column "missed" names the limits that sheaf exceeded:
//
//   - delivery: A message did not arrive.
//   - p99: The p99 latency exceeds 1.25 times that without a tunnel, plus 50 ms. Parentheses mean
//     that the excess is within sampling error.
//   - bytes: sheaf sent more than the hosts do without a tunnel. For the loads 1x30s and cmd, set-up
//     and keepalives are allowed on top.
//
// # Fleets
//
// make bench-fleet measures one hub with many sites, and replicas of a hub behind a load balancer.
//
//	make bench-fleet FLEET="-previous /usr/bin/sheaf -fleet.sites 100 -fleet.peers 1000"
//
// The limited hub has 5 GiB, and may use only 25 % of its core. The large one has 6 GiB, and its sites take
// more than half of the two cores while their devices reconnect. With so few messages, much of the hub's CPU
// time goes into keeping the connections alive. A site is lost when it logs that the hub does not answer or
// has disconnected, and "0 of 900" means that 900 sites were lost, and none of them twice. After the limited
// hub's pause of 30 s, from 0 to 17 sites have been lost a second time, and from 0 to 11 have fallen back to TLS.
// A restart ends each split connection once, and a connection that broke "needlessly" is a further one.
//
// PARTS is a regular expression that selects parts or single scenarios, as in
// PARTS='metered|limited/pause30'. A run replaces only the rows that it measures, also if they miss
// a target.
//
//	part                  scenarios
//	metered, packet       load, idle, crash, restart, full
//	aged                  year
//	sitetls, hubtls       load, crash
//	bigtls                records
//	crowd                 idle
//	limited               pause30, pause5, pause120, crash
//	large                 load, pause5, pause120, crash
//	nat                   crash
//	configured, settings  none
//	replicas, joins       none
package bench
