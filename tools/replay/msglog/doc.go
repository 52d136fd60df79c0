// Package msglog reads logs of pub-sub messages and synthesises the packets that would have
// carried them, so that traffic can be replayed without a capture.
//
//	text -> Reader -> Message -> Synthesiser -> pcap.Packet
//
// A log has one message per line, in one of these formats:
//
//	{"tst":"2026-01-05T09:00:00.250000+0100","topic":"a/b","payload":"21.5"}   mosquitto_sub -F %j
//	{"t":0.25,"dev":"pump-1","topic":"a/b","b64":"MjEuNQ=="}                   feed
//	a/b 21.5                                                                   mosquitto_sub -v
//
// # Limits
//
//   - Each client publishes over one MQTT 3.1.1 connection. There are no subscribers or pings.
//   - QoS 2 is treated as QoS 1.
//   - The hosts resemble Linux with TCP_NODELAY on a LAN. They lose nothing, and no congestion
//     or receive window limits them. A client writes about 16,000 messages per second at most.
package msglog
