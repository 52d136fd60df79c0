// Package liveness is the connection state machine for one peer. It decides when to probe,
// when to start or cancel a handshake, and when a peer counts as silent. It has no socket,
// goroutine or clock: events and observations go in, and actions come out.
//
//	        probe answered            handshake done
//	Down -----------------> Connecting -------------> Up <------------+
//	 ^ ^                     |  |  ^                  | no ACK        |
//	 | +------- failed ------+  v  | retry            v               | ACK
//	 |                         Refused             Suspect -----------+
//	 |                                                | no answer     |
//	 |      closed, reset, or silent for two days     v               |
//	 +--------------------------------------------- Silent -----------+
//
// A ping is a small authenticated packet on the connection. A probe needs no connection: it is a
// one-byte UDP signal or a TCP SYN. A sweep resolves the endpoint and probes every address over
// every transport, from a new port. Signals are not authenticated, so they only prompt exchanges,
// and never prove that a peer is alive.
//
// Over TCP each lane has a connection, and each connection has these states. The peer is silent only
// if none of them answers. A connection that is silent alone is replaced, and the other one stays.
//
// # Timeouts
//
// T is the probe timeout of RFC 9002 for the measured round trip, plus the link time of up to two
// packets in flight. It is at least 375 ms.
//
//   - Up becomes Suspect after at most 1.5 T without an acknowledgement.
//   - Suspect becomes Silent after 2 T, and at least T + 1 s. It takes up to three times as long
//     while packets still arrive.
//   - A silent connection is kept. It is replaced only if it stays silent for 3 T after the peer has
//     answered a probe over another path.
//   - Either end closes a TCP connection whose data is still unacknowledged although the peer has been
//     heard again for 2 T, and at least T + 1 s, after a silence.
//   - A handshake gets 20 s for its first answer, which covers a 10 s round trip at 4.8 kbit/s. It
//     has stalled after 24 times the delay of that answer without progress, between 5 s and 3 minutes.
//
// A transport runs one handshake at a time, and none starts while another makes progress.
//
// # Pauses
//
// The pauses limit the bytes that an absent peer costs. Each is shortened by up to a fifth at random.
//
//	attempt                     pause                           longest  metered
//	ping or probe               a twelfth of the outage         28 s     56 s after an hour
//	sweep                       a quarter of the outage         5 min    30 min
//	handshake after a failure   doubles to 2 s, then +25 %      30 min   3 h
//	handshake at a busy peer    random, limit doubles from 2 s  1 min    1 min, or as after a failure if that is longer
//	handshake without a probe   doubles from 1 min              30 min   3 h
//	handshake after a refusal   fourfold from 250 ms            3 h      3 h
//	preferred transport: probe  doubles from 10 s               5 min    5 min
//	  after a failed handshake  doubles from 10 s               1 day    1 day
//	  handshake without a probe doubles from 1 h                1 day    1 day
//
// While no traffic waits, pings and probes are spaced by a quarter of the outage, up to the longest keepalive interval.
// A listener's pauses double up to an hour. Handshakes without a probe become six times rarer, and so do the sweeps
// of a metered link. Traffic waits for 15 minutes after a host has sent it or an outage has interrupted it.
//
// Host traffic brings the next probe forward, and a new route or source address causes one at once.
// A refused initiator sends key queries over UDP, which the listener answers once it lists the key.
// An answer from a server that has not proved the pinned key, such as a captive portal, is an
// ordinary failure and not a refusal.
//
// An idle gateway probes rarely, because some operators bill packets that are sent into a dead link.
//
// # Keepalives
//
// The initiator keeps the path open, and the listener pings only after the
// longest interval. Over UDP the initiator tests how long NAT bindings last.
// A lost binding shortens the interval below the configured one only if it happens twice in a row.
// The interval stays between a quarter of the configured one and 8 times that, or 18 times on a metered link.
// Over TCP the interval doubles until a mapping is lost, and then stays shorter for a day.
//
// On systems other than Linux, the interval does not grow over TCP.
//
// If a NAT shortens its timeout but gives each new mapping the same port, the gateway can need 25 minutes to notice.
//
// Over TCP, one type of firewall makes the site choose an interval that is too long. After its idle timeout, such a
// firewall drops the hub's packets, but lets them in again as soon as the site sends one. Every keepalive therefore
// gets its answer, and the site lengthens the interval to as much as 18 times keepalive. Messages to the site then
// regularly wait for its next keepalive.
//
// # Restarts and address changes
//
// A listener answers a keepalive from an unknown address with a one-byte notification. The initiator
// then pings. That either moves the connection to the new address, or brings a stateless reset
// (RFC 9000 section 10.3) followed by a new handshake. A restarted listener also notifies the
// addresses in its state file, for 5 minutes. In a large fleet, each site's first notification waits for a random time.
//
// A peer that has announced its restart is expected back within 10 s and a fifth of the reconnect window. Once it
// answers, that time grows to cover the site's turn, up to 70 s and a window in all. See [Machine.BackBy].
//
// # Fleets
//
// A listener with 100 sites or more sends them a reconnect window, which grows with their number. All
// of them see its faults at once, so three more rules apply:
//
//   - Pings and probes are spaced by twice the outage, up to two windows or 28 s. Sweeps are at least
//     four windows or a minute apart, whichever is shorter. Over TCP, probes slow down only if the listener
//     has stopped answering or has announced its shutdown, and not after a reset, another close or a refusal.
//     While the listener is expected back from a restart, probes are a fifth of a window apart.
//   - A site falls back to TCP only after the listener's process has answered a probe. See [Action.Confirm].
//   - After a stateless reset or an announced shutdown, the handshake waits for a random part of the
//     window. After other faults, a site waits only if the listener refuses it as busy.
//
// # Limits
//
// An answered handshake is not restarted until it has stalled, which can take tens of seconds at a
// busy hub. If the process is suspended, the pause counts as a round trip, and timeouts are longer
// until new samples arrive.
package liveness
