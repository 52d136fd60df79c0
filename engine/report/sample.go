package report

import (
	"time"

	"sheaf/engine/observe"
	"sheaf/engine/observe/logins"
	"sheaf/engine/routing/peers"
	"sheaf/tunnel"
)

// answerTrips is how many round trips a server behind the peer may take to answer. That allows for losses.
const answerTrips = 4

// Sample updates the recent traffic of all active peers. It must be called every few seconds.
func Sample(s *peers.Set) {
	contested := make(map[logins.Session]*peers.Peer)
	for _, p := range s.Active() {
		now := p.Clock.Now()
		p.Usage.Sample(now, p.Reading())
		queues := observe.QueueReading{Up: p.Fault() == nil, SentBytes: p.CarriedBytes()[tunnel.Sent]}
		for _, l := range p.Lanes {
			packets, bytes := l.Queue.Drops()
			queues.Dropped += packets
			queues.DroppedBytes += bytes
		}
		p.Drops.Sample(now, queues)
		updateRoundTrip(p)
		findRivals(p, now, contested)
	}
}

// findRivals names the peers whose clients take over each other's sessions.
// Each sees only that its own client is dropped.
func findRivals(p *peers.Peer, now time.Duration, contested map[logins.Session]*peers.Peer) {
	for _, session := range p.Logins.Contested(now) {
		if other := contested[session]; other != nil && other != p {
			p.Logins.SetRivalPeer(session, other.Name)
			other.Logins.SetRivalPeer(session, p.Name)
		}
		contested[session] = p
	}
}

func updateRoundTrip(p *peers.Peer) {
	rtt := p.Tunnel.LatestRTT()
	window := p.Expected().Window
	p.Attempts.SetRoundTrip(answerTrips * (rtt + window))
	p.Logins.SetDelays(logins.Delays{Link: answerTrips * rtt, Window: 2 * max(window, p.Split.LongestWindow())})
}
