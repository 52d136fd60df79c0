// Package bench holds the benchmarks that run in the lab of sheaf/e2e/internal/lab. It also has
// the tests that share their workloads, which make e2e runs.
//
// Each benchmark writes its file in docs/data, and the tables that quote it. A make variable selects
// a part of the benchmark. The files then stay unchanged, unless the variable includes the page
// flag, such as -page ../../docs/benchmarks.md. Relative paths start at this folder.
//
// Counting begins when all clients are connected. It therefore excludes handshakes, but includes the
// time in which sheaf learns the traffic. CPU time and memory are summed over both ends of the
// tunnel. Brokers use their defaults, including Nagle's algorithm in mosquitto. Clients, brokers
// and gateways share the cores of one machine. The sender of a paced download uses CUBIC, and sizes its
// bursts by its rate alone, as it does on a distant link. A transfer's throughput varies by half between
// rounds on a virtual machine, so compare tunnels by their CPU time per byte, in one run.
//
// # Workloads and scenarios
//
// make bench-live carries each workload (workload_test.go) over sheaf and over its alternatives
// (ways_test.go), each in a new lab. It also repeats the tests in scenarios_test.go. It prints
// medians with their range, compares them with targets_test.go, and writes bin/bench-live.json.
//
//	make bench-live LIVE="-workloads 'idle-.*' -ways 'plain|metered' -length 2m -rtt 600ms"
//	make bench-live LIVE="-scenarios 'rootless|tls.*' -rounds 5"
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
// Three minutes are scaled to a month, so one more packet of 60 bytes adds almost 1 MB. Paho's Python
// library pings more often than the Go library that runs here, which costs more without split mode.
// For the other protocols, MQTT's keepalive becomes AMQP's heartbeat timeout, the interval of WebSocket
// pings to the JSON relay, and the ping interval of nats.go, whose default of two minutes would cost less.
// With JetStream, each idle device has a durable pull consumer with the default heartbeats of nats.go.
//
// Every idle site runs for 11 minutes before it is counted. Idle devices with MQTT over WebSocket are
// counted for five minutes, which include one ping from mosquitto to each. The connection in which a
// device proves the key of its client certificate precedes the counted time.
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
// The hub has one core to itself, unless that leaves less than a core for every 2,500 sites, or they use
// TLS. The CPU time of a message includes its PUBACK and the TCP ACKs. A restart counts from the end of
// the old process until the last site and device have connected. Resident memory includes about 28 MB of
// the program's file, and the memory per device includes that of the sites and the hub itself.
//
// The part aged switches off a tenth of the metered sites, ages the others, and then lets the tenth return
// and ages it too. A young fleet's bytes per reading range from 105 to 126 between runs. Run the part crowd
// alone, because its handshakes fill both cores for about six minutes.
//
// The part replicas fails if a replica has more than 1.25 times its share of the sites, or if an acknowledged
// message is lost. For the rate of joins, 100 further sites enrol with one token, eight at a time. The move
// of all sites overloads two cores, so some fall back to TLS, and are down for a moment when they return to
// QUIC. The benchmark therefore counts the sites that a replica has heard from in the last 30 s, while the
// data file counts those that are up at one moment. The part joins measures the CPU time that one join adds
// to five replicas with 10,000 offline sites.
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
