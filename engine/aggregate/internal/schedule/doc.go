// Package schedule decides when a frame is due. Facts about packets and their arrival times go in,
// and a deadline comes out. It sees no packet bytes and has no clock.
//
// A frame is due as soon as any packet in it may wait no longer, or when it is full. All other
// pending packets go with it. The times in parentheses are the defaults.
//
//	packet                        may wait for                   the wait ends early when
//	----------------------------  -----------------------------  --------------------------------------
//	SYN, FIN, RST, ICMP, connect  nothing; in a burst of them,
//	                              1 ms to half a window
//	connect that ends in a token  25 ms                          the rest of the token has arrived
//	message                       Window (5 ms), at most 25 ms   no other message is expected in time
//	copy of a fan-out             the same                       all expected copies have arrived, or
//	                                                             the copies pause for Quiet (1 ms)
//	message in a batch            a Window above 25 ms           no further burst is expected, or the
//	                                                             frame would fill a packet
//	packet of a blocked sender    25 ms; with a backlog, 5 ms
//	request or reply, not pub-sub 25 ms
//	ACK of a busy flow            as long as a message
//	other ACK                     AckWait/4 (25 ms); in a        all expected ACKs have arrived, or half
//	                              steady flow, up to AckWait     have and they pause
//	ACK beside a batch            as long as the batch           it covers two full segments
//	ping of an idle flow          PingWait (100 ms)
//	ping right after a message    nothing; a heartbeat, 25 ms
//	ping response                 Window; of a heartbeat, 25 ms  all expected responses have arrived
//	ACK of a ping or response     up to twice PingWait (150 ms)
//
// classify.go decides what a packet is and how long it may wait, scheduler.go combines the packets
// of a frame, gaps.go predicts the next message, batch.go applies windows above 25 ms, and
// blocked.go and exchange.go find the senders that such a window would slow down.
//
// A known fan-out waits only for the spread of its copies. With mosquitto that is 2.3 ms at the
// median for 100 subscribers, and 18 ms, or several frames, for 500. While the link is full the
// caller flushes late, so frames grow without any rule here.
//
// TestTimeline runs this example, whose times are in milliseconds:
//
//	at    packet                                  due   reason
//	 0.0  copy 1 of a message for 100 receivers    5.0  window
//	 0.4  an unrelated message                     5.0  window
//	 1.1  copy 50                                  3.1  quiet, because half of the copies are there
//	 1.2  copy 51                                  3.2  quiet
//	 2.3  copy 100                                 2.3  complete
//	20.0  a SYN                                   20.0  urgent
//	20.3  another client's SYN                    21.0  urgent, 1 ms after the last urgent frame
//	20.6  a message                               21.0  urgent
//	21.2  a third SYN                             23.0  urgent, 2 ms after the last
//	40.0  a pure ACK                              65.0  ack
//	50.0  a message on a new topic                55.0  window
//	50.2  its second copy                         51.2  quiet
//	50.7  its third copy                          51.7  quiet
//
// Unless a comment says otherwise, the trade-offs beside the constants were measured on the
// captures in testdata, without the encrypted and the bulk one, at 45 bytes of transport overhead
// per frame. A replay shows what a delay saves, but not how hosts react to it.
//
// Outside the pub-sub ports, requests and replies wait for at most 25 ms. A long window still applies there to messages
// whose topics sheaf can read, and to flows that have sent for 2 s without a reply, such as syslog. When the gateway
// notices that a sender waits for each acknowledgement, it stops batching that connection until the sender has caught
// up.
package schedule
