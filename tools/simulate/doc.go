// Package simulate runs complete gateways in one process and in virtual time
// ([testing/synctest]). It checks the promises of docs/reference/guarantees.md under faults, and measures
// the targets for slow links. The package consists of tests and runs on Linux.
//
//	go test ./tools/simulate                 as with -short: fewer seeds, a sample of each wide sweep, and no long test
//	LONG=1 go test ./tools/simulate          all tests, on the stock Go runtime; -run also selects whole tests
//	go test ./tools/simulate -v -run Target  the figures of the link targets
//	make simulate                            random mixes of faults with exact replay, until Ctrl-C
//	make simulate SEED=28 SEEDS=1 TRACE=1    one mix, with its faults and logs
//	make check STEP=simulate-exact           all tests and their targets, with exact replay
//	make check STEP=simulate-new             a search in 1,000 new seeds of TestDifferential
//	make check STEP=quality                  the comparison with the last release
//
// Without -run, each top-level test runs in a process of its own, and one process runs on each CPU.
//
// These environment variables apply to both forms:
//
//	SEED, SEEDS  the first seed and the number of seeds
//	MESSAGES     the deliveries in each cell of the link matrix (default 300)
//	SITES        the size of the fleet in TestTargetBusyHub (default 300)
//	SWEEP        1 runs all cases of the tests of keepalives' bills, instead of a sample
//	KEEP         the name under which TestDifferential stores the scenario of its seed
//	TRACE        1 prints faults and logs, 2 adds link packets, 3 adds the hosts' packets
//
// # What runs
//
//	hosts --- site gateway --- NAT, faults, link --- hub gateway --- hosts
//
// The hosts run gVisor's TCP over IPv4 and IPv6, and speak MQTT at QoS 1. Each gateway is an
// engine.Gateway with the default configuration, with real QUIC and real TLS. The link has a
// rate, a tail-drop queue, delay, jitter and loss. For a baseline, the same hosts use the same
// link without gateways.
//
// # What is checked
//
// A simulation reports a finding in each of these cases:
//
//   - A packet comes out changed, twice, or after a later packet of its flow.
//   - A TCP connection breaks, or a message or its acknowledgement is wrong or missing.
//   - A lane stands still for too long although a path exists. The bounds are in kinds_test.go
//     for single faults and in plan_test.go for mixes.
//   - A gateway reports a protocol violation or an internal error.
//   - Mild faults end an epoch, or cause a packet to be dropped or refused.
//   - After the faults, a gateway does not return to its preferred transport.
//   - A gateway takes more than 2 s to stop. In split mode, it may wait 5 s longer for a peer whose goodbye it has
//     missed, and deliver for 30 s if a fault cuts the link meanwhile. With adopted servers, it gets 8 s more.
//   - A gateway leaves a goroutine behind.
//
// The tests named TestTarget also compare measured figures with targets. misses_test.go lists
// the figures that miss their target, each with a bound against regression.
//
// Bytes and seconds vary with the order of goroutines, so only exact replay, which CI runs, judges targets. Those
// include the bounds on a lane's standstill and on a message's delay. The stock runtime logs a miss as MISSED.
//
// # Split mode
//
// The tests named TestSplit run the same faults and link profiles with a [split] table, with default
// and with long windows. They check messages instead of packets. The clients ping, publish or receive
// at QoS 0 and 1, and end by DISCONNECT, reset or silence. The broker enforces keepalives. It is a
// finding if a message is lost, repeated, reordered or late, if a PUBACK precedes its message, or if
// a will is published without a reason, late or never. Only a gateway that stops, or an outage of
// more than half a heartbeat, may break a connection.
//
// # Generated scenarios
//
// Each seed of TestDifferential gives a scenario in each of these families:
//
//   - A fleet has up to three sites and two hubs, with clients and servers of several protocols.
//     It has faults of links, gateways and servers, changes of settings, a memory limit, and upstreams with TLS and
//     identities.
//   - An adopted fleet has the same clients and faults at one site, whose hub adopts their servers. It runs in split
//     or packet mode. MQTT may use TLS, which passes through or ends at either gateway. Some clients abandon their
//     handshakes, or close behind a backlog while their server writes.
//   - A case of adoption has devices that keep reconnecting to one broker. The faults are gaps, a blocked or stalled
//     tunnel, stops and crashes of either gateway, restarts of the broker, and a broker that turns the hub away.
//   - A case of ways is a case of adoption with a single passing fault. That may also be a renewal
//     of the certificate, a stalled or busy broker, a restart behind a proxy, or a wrong clock.
//     Its devices and its broker have peculiarities of TLS, of which some rule the cheaper ways out.
//   - A case of neighbours is a case of ways whose devices are programs on one host. One of them is broken,
//     and the broker may speak first, before or after the TLS handshake.
//   - A case of keepalives has idle and busy clients of AMQP, STOMP, NATS and WebSocket, and faults of the link.
//     It has checks of its own, which "Keepalives" below describes.
//
// The direct path of an adopted site shares its link. Each other scenario runs once, and must pass the next two checks.
//
// # Safety
//
// Safety has no bound on the time of a delivery, so chance cannot make it fail.
// Each exception is a sentence of the manual.
//
//   - Each host reads exactly the bytes that the other one has written, once and in order, apart from the pings of MQTT
//     and NATS. Only the other host can therefore confirm a message, and a pong of NATS confirms only what has arrived.
//   - The bytes that TCP has acknowledged arrive, unless a gateway or a host has failed or has given the connection up.
//     A clean stop of split mode is no failure.
//   - A close arrives as a close, and a reset as a reset. A clean close after a goodbye means delivery. A TLS host sees
//     a FIN without a close_notify only if its peer has closed.
//   - A gateway refuses or ends a connection only after a failure, or to move an adopted device to another path or way.
//   - A client's connections reach the server in order, and no abandoned attempt displaces a session. A server that is
//     not adopted sees no more attempts than the clients have made.
//   - A server sees only the address and the identity that belong to its client.
//   - A gateway keeps no connection that its hosts have ended. It stops within the time that the manual states,
//     and leaves no open socket and no goroutine.
//
// # Recovery
//
// Within 15 minutes of the last fault or session, every client is served again, and each host that only listens
// has learnt that its connection has ended. In a case of adoption, every device also returns to the tunnel in the end.
//
// In a case of ways, every device is on the cheapest way that works for it 10 minutes after the fault. The hosts
// show that way: by the address that the broker sees, by whose ClientHello it gets, and by how soon a ping is answered.
// The gateways then leave the device alone, apart from four trials of a cheaper way on the first day and one on
// each further day. The tests named TestWays run chosen cases. TestTableOfWays runs every combination of some clients,
// brokers and neighbours, and compares the lost attempts and the final ways with testdata/ways.txt.
//
// # Keepalives
//
// The hosts of a case of keepalives have the timers and timeouts of real libraries (beatlibrary_test.go). The case runs
// without gateways and then with them, and these must hold in the second run:
//
//   - Each host reads the bytes that the other one has written. Beats appear only between a protocol's units and
//     before its goodbye, and each ping gets one answer.
//   - A pong of NATS or WebSocket arrives only after the messages that precede its ping.
//   - A connection that lasts without gateways also lasts with them. A host gets a longer timeout only if it has come
//     closer to its own than the delay that the manual allows the gateways, or if that delay can move a beat into an outage.
//   - A host whose timers can notice a frozen peer or a cut link does so within 15 minutes of the last session. If its
//     own timeout is too long for that, it may notice a frozen peer two intervals later than without gateways.
//
// The tests in beatbill_test.go use the same hosts. They measure the bills, the bytes without sheaf and the time to
// notice a cut link, and compare small sites with gateways that let all beats cross.
//
// # Planned restarts
//
// TestPlannedRestarts replaces the faults of a fleet, an adopted fleet and a case of keepalives by up to four planned
// restarts of any gateway, in a login, a burst, a window or a close. The hosts' packets wait for the next process, and the
// site's rules stay. The checks above apply, and a planned restart excuses nothing in them. Each session that a twin
// without gateways completes with one login and without a will must do the same. The hosts' timeouts allow for the pause.
//
// The exceptions are those that docs/reference/guarantees.md lists: a slow handshake, and a restart during an outage.
// In addition, a connection that a gateway has in a socket of the simulated network is delivered and closed as at a stop.
//
// # Kept scenarios
//
// TestKeptScenarios runs the stored scenarios that have found a fault, or that need an exception of the two checks.
// If the fault only cost time, an attempt or a will, the scenario has a bound of its own in keptbounds_test.go.
//
// The tests named TestTwins check the exact paths, wills and silences of chosen cases of adoption, beside a run without
// gateways. Those named TestAdopt cover a gateway that cannot dial directly, such as a slim build whose firewall blocks
// the reflector's port.
//
// # Quality
//
// TestQuality (`make check STEP=quality`) runs the scenarios of 250 seeds of each generator but those of ways, neighbours and keepalives,
// with gateways and without them. It measures delay, wills, lost messages and bytes, and compares each scenario
// with its figures in the last release, which testdata/quality.json.gz holds. One run is chaotic, so only classes of
// scenarios are judged, with a signed-rank test. It overlooks a change that affects fewer than 14 scenarios of a class,
// or that is below 5 % of their delay or 3 % of their bytes. Such a regression needs a scripted test.
// More delay or bytes do not count against a scenario in which more messages arrive.
//
// # Bills
//
// TestBenchMonths prices whole days of the sites and conditions in internal/testbed/sites, and compares
// their first minutes with a live run. `make bench-sites` runs both. TestBenchBills (`make bench-bills`) prices
// days on a lossy cellular link, also with the settings that the manual recommends. TestBenchBillsOfAdoptedSites adds
// days of TLS devices with gaps, a renewal and restarts of their broker.
//
// # Exact replay
//
// A seed determines the link, the traffic and the faults. On the stock runtime, the order of
// goroutines, select cases, timers and maps still varies between runs, as does the gateways' own
// jitter. `make simulate` rebuilds the tests with a runtime overlay in which the seed decides
// those too (overlay_test.go). With the same code, Go version and CPU type, a seed then gives the
// same packets at the same nanoseconds. The first such build takes a minute or two. The faults
// sigstop and clock-jump need the overlay, and so does a gateway's wrong clock in a case of ways.
//
// # When a seed fails
//
// A failure of TestDifferential names its check, and prints the command that replays it. KEEP=NAME stores the scenario
// in tools/simulate/testdata/scenarios. CI runs those, and the first seeds of each generator.
//
//   - SAFETY: Bytes were lost or changed, a connection ended wrongly, or a gateway did not stop cleanly. Fix the
//     product, and keep the scenario. An exception needs a sentence in "Limits of split mode" or "Limits of adoption"
//     in docs/reference/guarantees.md that a user can act on, or in the limitations of the package that causes it. It
//     must permit only that.
//   - RECOVERY: A client was not served within 15 minutes of the last fault, or a host was left waiting. Find the state
//     in which the gateway is stuck, fix it, and keep the scenario. Do not raise the deadline.
//   - RECOVERY in TestDifferential/ways or neighbours: Ten minutes after one fault, a device was not on the cheapest
//     way that works for it, or it was disturbed there too often. Find the attempt that the gateway has misjudged, fix
//     that, and keep the scenario.
//   - The bound of a kept scenario: A fault that cost time or a will has returned. Fix it. The scenario's line in
//     keptbounds_test.go says what the fault was.
//
// New seeds are a search, and a release does not wait for them. When a rare one fails, fix the fault if the fix is
// simple or users would meet it, and otherwise report it. Add no exception for it.
//
// Never make a generator avoid a failure, and add no bound on time or wills to these two checks. If one scenario shows
// such a regression, keep it with a bound of its own.
//
// # When quality falls
//
// make check STEP=quality fails if chance cannot explain how many scenarios of a class have become worse. Do not run it again to
// get it to pass.
//
//   - The failure names the scenarios that have lost most. Trace one with make check STEP=quality CASE=fleet-12 TRACE=2.
//   - Fix the cause, and keep it as a scripted test with its own bound. If the loss is the intended price of a gain,
//     run make generate WHAT=quality, and put both figures in the commit.
//   - If the failure says that the control has changed, you have changed the simulated hosts or links. Copy
//     tools/simulate into a checkout of the release, run make generate WHAT=quality there, and commit its
//     testdata/quality.json.gz.
//
// # Limitations
//
// Computation takes no virtual time, so only a queue can stand for overload. On the stock runtime,
// time does not advance while a goroutine waits for a mutex. Flags such as -race do not reach the
// overlay build. Functions started by [time.AfterFunc] are not affected by sigstop or clock-jump.
// There is no TUN interface, guest or connection tracking at a site, and the tunnel uses IPv4.
// In a case of adoption, the link loses no packets by chance.
package simulate
