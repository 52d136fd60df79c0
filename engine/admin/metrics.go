//go:build !slim && !demo

package admin

import "github.com/prometheus/client_golang/prometheus"

func metric(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("sheaf_"+name, help, labels, nil)
}

// These metrics describe the whole gateway.
var (
	linkBytes = metric("link_bytes_total",
		"IP bytes of all transports, including removed peers and unauthenticated clients.", "direction")
	unroutable  = metric("unroutable_packets_total", "Packets whose destination is in no peer's subnets.")
	memoryLimit = metric("memory_limit_bytes", "Soft memory limit of the process, or 0 if there is none.")
	memoryUsed  = metric("memory_used_bytes",
		"Memory that counts against the limit of the process, including reservations.")
	memoryFull = metric("memory_full",
		"1 while there is no memory for further peers, or for further split connections.", "what")
	memoryRefused = metric("memory_refused_peers_total",
		"Attempts of peers to connect that were refused for lack of memory.")
	peerCount  = metric("peers", "Number of peers in each state.", "state")
	peerFaults = metric("peer_file_faults",
		"1 if the peer directory is unreadable or one of its files is not in effect.")
	draining  = metric("draining", "1 while the hub is drained and refuses its sites.")
	unhealthy = metric("unhealthy", "1 while the health check fails and the hub refuses its sites.")
	tunFaults = metric("device_faults", "Problems with the state, addresses, routes or forwarding of the TUN interface.")
	tunLost   = metric("device_lost_packets_total",
		"Packets lost between the TUN interface and the gateway, by reason.", "reason")
	tunJoined = metric("device_joined_packets_total",
		"Packets that were coalesced before being written to the TUN interface.")
	halfOpen = metric("half_open_calls", "Incoming connections that have not authenticated yet.", "carrier")
	incoming = metric("calls_total",
		"Incoming connections by outcome: accepted, refused, evicted, busy or unfinished.", "carrier", "outcome")
	retries    = metric("call_retries_total", "Packets whose sender was asked to validate its address.", "carrier")
	monthBytes = metric("month_bytes",
		"IP bytes of all transports this month, in both directions and across restarts.")
	monthBudget = metric("month_budget_bytes", "Configured monthly data budget.")
	monthCost   = metric("month_cost", "Cost of this month's traffic so far.", "currency")
	monthFaults = metric("month_faults",
		"1 if the monthly total or the peers' bills cannot be saved, or the clock is wrong.")
	monthForecast = metric("month_forecast_bytes", "Expected value of month_bytes at the end of the month.")
	billEnd       = metric("bill_end_timestamp_seconds",
		"End of the billing month, labelled with its first day and the time since which this gateway has counted.",
		"month", "since")
)

// These metrics describe a peer's bill for the current month.
var (
	billBytes = metric("bill_bytes",
		"IP bytes on the link this month, in both directions and across restarts.", "peer")
	billSaved      = metric("bill_saved_bytes", "Original IP bytes minus link bytes this month.", "peer")
	billForecast   = metric("bill_forecast_bytes", "Expected link bytes at the end of the month.", "peer")
	billBudget     = metric("bill_budget_bytes", "The peer's monthly data budget.", "peer")
	billCost       = metric("bill_cost", "Cost of this month's link bytes so far.", "peer", "currency")
	billOverBudget = metric("bill_over_budget",
		"1 while the peer's forecast exceeds its budget, also in summary mode.", "peer")
)

// These metrics repeat the bills of single peers in summary mode. They have their own names, so that a
// sum over the metrics above counts no byte twice.
var (
	siteBytes    = metric("site_bill_bytes", "In summary mode, bill_bytes of one of the most expensive peers.", "peer")
	siteForecast = metric("site_bill_forecast_bytes", "In summary mode, bill_forecast_bytes of such a peer.", "peer")
	siteBudget   = metric("site_bill_budget_bytes", "In summary mode, bill_budget_bytes of such a peer.", "peer")
	siteCost     = metric("site_bill_cost", "In summary mode, bill_cost of such a peer.", "peer", "currency")
)

// These metrics describe a peer and the link to it.
var (
	peerUp      = metric("peer_up", "1 if the peer is connected and all its lanes are up.", "peer")
	peerFailing = metric("peer_failing",
		"1 while the peer is up but none of its clients gets in, also in summary mode.", "peer")
	peerDevices = metric("peer_devices",
		"Devices of a site by their way to the adopted servers: plain, site, hub, encrypted or direct.",
		"peer", "way", "reason")
	peerSavingLost = metric("peer_saving_lost",
		"1 while most of a site's devices take a costlier way than its settings permit, also in summary mode.", "peer")
	peerProblem = metric("peer_problem",
		"1 while the answer to one of doctor's four questions is no, also in summary mode.", "peer", "question")
	peerDown  = metric("peer_down", "1 while the peer is down, labelled with the cause.", "peer", "cause")
	peerClock = metric("peer_clock_offset_seconds", "The peer's clock minus this gateway's clock.", "peer")
	linkState = metric("link_state", "1, labelled with the current state of the connection.", "peer", "state")
	linkRTT   = metric("link_rtt_seconds",
		"Smoothed round-trip time, while the peer is connected.", "peer", "carrier")
	linkLoss = metric("link_loss_ratio",
		"Recent packet loss in one direction, from 0 to 1, while the peer is connected.", "peer")
	linkRate        = metric("link_rate_bytes_per_second", "Estimated link rate, once it has been measured.", "peer")
	linkNextAttempt = metric("link_next_attempt_timestamp_seconds",
		"Time of the next attempt to reach the peer, if one is scheduled.", "peer")
	peerPackets = metric("packets_total", "IP packets carried through the tunnel.", "peer", "direction")
	peerBytes   = metric("bytes_total",
		"Bytes by layer: ip (original packets), frames (after encoding) or wire (all IP bytes on the link).",
		"peer", "direction", "layer")
	peerFrames   = metric("frames_total", "Frames sent and received.", "peer", "direction")
	peerMessages = metric("messages_total",
		"Messages sent, by protocol and message type.", "peer", "protocol", "message")
	peerRefused = metric("refused_packets_total",
		"Packets from the peer that were refused, by reason: source, reach or rate.", "peer", "reason")
	peerThrottled = metric("throttled_seconds_total",
		"Time that frames waited because the peer exceeded a rate limit.", "peer")
	peerMemory = metric("memory_bytes", "Compression state held for the peer.", "peer", "direction")
	peerBudget = metric("memory_budget_bytes",
		"Limit on the compression state for traffic from the peer.", "peer")
	peerMemoryEnded = metric("memory_ended_epochs_total",
		"Epochs ended by the memory limit of the peer or the process, unless a hub only freed tables once.",
		"peer")
	transportBytes   = metric("carrier_bytes_total", "IP bytes on the link, by purpose.", "peer", "direction", "kind")
	transportPackets = metric("carrier_packets_total", "IP packets on the link.", "peer", "direction")
	datagrams        = metric("datagrams_total",
		"Frames sent as thin datagrams, and how many of them were sent again.", "peer", "outcome")
	datagramLosses = metric("datagram_losses_total",
		"Times that a thin datagram was unacknowledged or overtaken.", "peer")
)

// These metrics describe split mode.
var (
	splitActive = metric("split_active", "1 if the peer has agreed on split mode.", "peer")
	splitOpen   = metric("split_connections", "Open split connections.", "peer")
	splitEvents = metric("split_connections_total",
		"Split connections that were opened, failed at the server, "+
			"overflowed into packet mode, expired or were abandoned by a waiting client.",
		"peer", "event")
	splitPings = metric("split_pings_total",
		"Keepalives that stayed off the link: answered or taken from local hosts, or sent to them.", "peer", "action")
	splitLocal = metric("split_local_keepalives_total",
		"Keepalives of the hosts at both ends that stayed off the link. For the peer's hosts, it is a lower bound.", "peer")
	splitCrossed = metric("split_crossed_keepalives_total",
		"Keepalives of the hosts at both ends that crossed the link, by reason. Those inside TLS or compression are estimated.", "peer", "reason")
	splitResent = metric("split_resent_messages_total",
		"Messages that a host repeated because the reply was late.", "peer")
	splitEstimated = metric("split_estimated_bytes_total",
		"The part of bytes_total at layer ip that is an estimate: headers, ACKs and pings that never entered the tunnel.",
		"peer", "direction")
)

// These metrics describe a lane.
var (
	laneUp      = metric("lane_up", "1 if an epoch is running and the lane is not flapping.", "peer", "lane")
	laneEpochs  = metric("epochs_total", "Epochs started.", "peer", "lane")
	laneDropped = metric("dropped_packets_total",
		"Packets dropped by the send queue, or received too late after an outage.", "peer", "lane")
	laneVerbatim = metric("verbatim_packets_total", "Packets sent without merging.", "peer", "lane")
	laneContexts = metric("contexts_total", "Flow contexts announced to the peer.", "peer", "lane")
	laneWait     = metric("wait_seconds",
		"Time that this gateway held the packets and split-mode writes that it sent.", "peer", "lane")
	laneFlushes = metric("flushes_total", "Frames sent, by the reason for sending them.", "peer", "lane", "reason")
	laneHits    = metric("similarity_hits_total",
		"Payload spans that matched an earlier one, by matching criterion.", "peer", "lane", "criterion")
)

// These metrics describe TLS decryption and termination.
var (
	tlsConnections = metric("tls_connections_total",
		"TLS connections that were decrypted (opened) or use an unsupported cipher suite.", "peer", "lane", "outcome")
	tlsRecords = metric("tls_records_total",
		"TLS records sent: decrypted (opened), or the reason why not.", "peer", "lane", "outcome")
	tlsBytes   = metric("tls_opened_bytes_total", "Plaintext bytes in decrypted TLS records.", "peer", "lane")
	tlsSecrets = metric("tls_secrets_total",
		"TLS session keys that were found, matched to a flow (met) or evicted, and malformed key log lines (bad).",
		"outcome")
	tlsKeyLogUp   = metric("tls_key_log_up", "1 if the key log exists and is readable.", "path")
	tlsServerOpen = metric("tls_server_connections",
		"Open connections whose TLS the gateway terminates.", "server")
	tlsServerHandshakes = metric("tls_server_handshakes_total",
		"Terminated TLS handshakes: full, resumed, or the reason for failure.", "server", "outcome")
	identityExpiry = metric("peer_identity_expiry_timestamp_seconds",
		"Earliest expiry time of a site's certificates for the broker, for the 100 sites that expire first.", "peer")
	tlsServerExpiry = metric("tls_server_certificate_expiry_timestamp_seconds",
		"Expiry time of the certificate used for TLS termination.", "server")
	tlsServerFaults = metric("tls_server_faults",
		"1 if the certificate files for TLS termination are invalid.", "server")
	upstreamConnections = metric("upstream_connections_total",
		"Connections to an upstream: answered, or the reason for failure.", "server", "outcome")
)

// These metrics describe the userspace TCP/IP stack.
var (
	stackLost = metric("stack_lost_packets_total",
		"Packets that the userspace stack did not accept (stray) or could not send (dropped).", "reason")
	stackOpen = metric("connections",
		"Open connections in the userspace stack, by role: forward or terminate.", "end")
	stackConnections = metric("connections_total",
		"Connections in the userspace stack, by role and outcome: opened, refused, failed or, for UDP sessions, evicted.",
		"end", "outcome")
	stackMemory = metric("connections_memory_bytes",
		"Buffer memory of the userspace stack: the limit, the amount held, and the share per connection and direction.",
		"what")
)

// These metrics describe virtual machines.
var (
	portUp       = metric("port_up", "1 if a guest is connected to the port and its NIC is ready.", "port")
	portConnects = metric("port_connects_total", "Times that a guest connected to the port.", "port")
	portFrames   = metric("port_frames_total", "Frames received from and sent to the guest.", "port", "direction")
	portPackets  = metric("port_packets_total",
		"IP packets forwarded from (received) and to (sent) the guest.", "port", "direction")
	portLost = metric("port_lost_total",
		"Frames, packets and streams dropped at the port, by reason.", "port", "reason")
	portOpenStreams = metric("port_streams", "Open vsock streams.", "port")
	portStreams     = metric("port_streams_total",
		"Vsock streams opened by the guest (received) or the gateway (sent).", "port", "direction")
	portFaults   = metric("port_faults", "Problems with the port directory and its files.")
	guestSpoofed = metric("guest_spoofed_packets_total", "Packets from elsewhere that had a guest's source address.")
)
