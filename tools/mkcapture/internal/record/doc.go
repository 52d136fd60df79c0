// Package record captures the traffic of real clients and brokers, and needs neither a network nor root. Clients and
// brokers talk through two gVisor TCP/IP stacks in this process, and the link between the stacks is recorded.
//
//	client libraries -- stack --- link ---- stack -- forward -- broker
//	10.1.0.1, ...                   |       10.2.0.10           on loopback
//	                              capture
//
// The embedded brokers are mochi-mqtt, nats-server and miniredis. Any other broker, such as RabbitMQ, must already
// be running, and is given by its address. Workloads that store TLS secrets start mosquitto, which uses OpenSSL, as
// a separate process, or turn on TLS in nats-server. Their captures have the clients' key logs before the first packet.
// Publishers and subscribers on the broker's network connect over loopback, and are not recorded.
// The link is recorded at the broker's end, as raw IP.
//
// The timestamps come from a virtual clock, so the load on the machine does not affect them. Each packet advances the
// clock by 10 us. Once all traffic that a message causes has ended, the clock jumps to the time of the next message.
//
// # Limits
//
// The order of a message's copies depends on scheduling, so two recordings are not identical. Like Linux,
// gVisor uses timestamps, window scaling, and selective and delayed acknowledgements.
// The link adds no delay, and loses packets only if the workload asks for that. Brokers and clients run their own
// timers on the real clock, so traffic such as the pings of nats-server appears at arbitrary times.
package record
