// Package replay runs a capture through two gateways in memory. It compares what comes out with
// what went in, and counts what would have crossed the link.
//
//	pcap.Reader -> Replay.Add     finds the packet's lane, and its direction: up to the broker, or down
//	            -> lane core      builds a frame when it is due, by the capture's clock
//	            -> carrier        counts the transport's packets
//	            -> lane core      decodes the frame at the other end
//	            -> sentLog        compares each flow's packets, in order and byte for byte
//	            -> Report         has the totals, the protocols and the topics
//
// Replay drives the same lane core and codec as a live gateway. They have no clock, so the same capture
// and Config always give the same frames. Only the transport is a model: each frame is sent at once, in
// packets of its own, and [Link] determines the acknowledgements and keepalives.
//
// A Replay calls the functions and interfaces of its Config only on the caller's goroutine.
//
// These fields of [Config] add to the Report:
//
//   - Secrets decrypts the TLS connections whose keys are known when their ClientHello arrives. The
//     gateway beside the broker has the keys, and sends them to the other inside frames.
//   - Compare sends the same packets through the alternatives that [Rival] lists. They do not use the
//     lane core, but send at the same moments as sheaf, and engine/lane/thin chooses their datagrams.
//   - Survey tries other windows, and counts the bytes by device and over time.
//   - Split predicts split mode for several windows.
//   - Period makes the capture stand for traffic that repeats, with the keepalives and heartbeats of one period.
//
// # The remedy that the verdict offers
//
// Replay repeats the verdict's forecast with windows of 1 s, with windows of 4 s, and with store and forward. Each must
// save 10 % more than the best one before it. Longer windows come only with store and forward, because common client
// libraries time out with a confirm_window of 5 s or more. A range for TLS gets only the windows, and its low end
// decides.
//
// These trials replay all traffic again, but skip the decoding of their frames.
//
// For store and forward, the model moves the messages and acknowledgements of all unencrypted MQTT clients to one
// connection with windows of 10 s, and leaves out their logins and subscriptions. It keeps each message's QoS, and
// sends a command once for each of its receivers. For the sites of the benchmarks that send regularly, the result is
// within 20 % of the measured bill.
//
// # The compressing bridge
//
// Compare models sheaf's strongest alternative: a second broker at the site, which forwards the messages over one
// compressed TCP connection. This bridge sends only topics and payloads, sends a message only once even if it has many
// subscribers, and batches messages for the window. It uses deflate or zstd, whichever gives fewer bytes. The model
// charges it 52 bytes for each TCP segment and each ACK, and nothing for encryption, keepalives or PUBACKs.
//
// # Limits
//
//   - The link has no delay, loss or limit on its rate.
//   - In a sparse conversation, a reply waits for its request, and the hosts' retransmissions are
//     estimated. Otherwise the hosts do not react to delay: the capture says what they send, and when.
//   - In split mode, the keepalives inside TLS cross the link even with Secrets. Only the range of
//     SplitConfig.TerminateTLS leaves them out.
//   - Both lanes have the limits of Config.Lane, and share the transport's acknowledgements even over TCP.
//   - With Secrets, all TCP takes the messages lane, and not only that of the decrypted servers.
//   - The order of packets from different flows is not compared.
//   - If neither the ports, a SYN nor Config.Broker shows which end of a conversation is the client,
//     replay guesses. UDP between two hosts keeps the ends that their first conversation gave them.
//   - With segmentation offload, a sender's large TCP segments can have an IP length of 0. Replay uses their captured
//     length, and counts them in a note.
//   - In packet mode, a window of 500 ms or more makes TCP senders divide their data differently, so that replay can be
//     off by 30 %. Many pings with the metered profile also add to the error.
//   - Replay gives each message of a log its own TCP segment, so it overstates the bytes of a device with hundreds of
//     messages per second.
//   - On a live interface, replay tracks up to 16,384 connections. With more, it understates the savings.
package replay
