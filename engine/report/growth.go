package report

import (
	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/lane"
	"sheaf/engine/observe"
	"sheaf/engine/routing/peers"
	"sheaf/internal/base/recent"
	"sheaf/parsers"
)

// SampleGrowth dates the growth of the active peers' counters. It must be called several times a minute.
func SampleGrowth(s *peers.Set) {
	for _, p := range s.Active() {
		sampleGrowth(p)
	}
}

// recentGrowth returns the growth for a peer's status. Once the operator has added the certificate that the hint about
// ciphertext asks for, the ways of the devices explain whatever stays encrypted.
func recentGrowth(s *peers.Set, p *peers.Peer) recent.Counts {
	growth := sampleGrowth(p)
	if s.Decrypts(p, p.Ciphertext().Server) {
		growth[recent.CiphertextBytes] = 0
	}
	return growth
}

// sampleGrowth returns the recent growth of the counters that warnings and hints rest on. It also samples the loss.
// Both leave out the traffic while a lane is busy.
func sampleGrowth(p *peers.Peer) recent.Counts {
	now := p.Clock.Now()
	return p.Growth.Sample(now, func() recent.Counts { // These calls never overlap, so the totals never fall.
		counts, loss, isComplete := peekLanes(p)
		if isComplete {
			p.Loss.Sample(now, loss)
		}

		counts[recent.Throttled] = uint64(p.Meter.Throttled())
		counts[recent.EndedEpochs] = p.Budget.Status().Ended
		for _, c := range new(p.Split.Counters()).Crossings() {
			if c.Count > 0 {
				counts[c.Name()] = c.Count
			}
		}
		return counts
	})
}

// peekLanes returns the totals of the lanes. They are empty if a lane is busy.
func peekLanes(p *peers.Peer) (counts recent.Counts, loss observe.LossReading, isComplete bool) {
	counts = recent.Counts{}
	for _, l := range p.Lanes {
		isComplete = l.Peek(func(t lane.Totals) {
			addMessages(counts, &t.Sent, l.Codec.Registry)
			addRecords(counts, &t.Sent.TLS)
			loss.Datagrams += t.Link.Crossings
			loss.Lost += t.Link.LostCrossings
			loss.Streamed += t.Link.Streamed
		})
		if !isComplete {
			return recent.Counts{}, observe.LossReading{}, false
		}
	}
	return counts, loss, true
}

func addMessages(counts recent.Counts, sent *aggregate.Stats, registry *parsers.Registry) {
	var all, opaque, ciphertext uint64
	for key, e := range sent.Messages {
		all += e.BytesIn
		switch {
		case key.Protocol == parsers.Opaque:
			opaque += e.BytesIn
		case registry.MessageName(key.Protocol, key.Name) == "application_data" && registry.Encrypted(key.Protocol):
			ciphertext += e.BytesIn
		}
	}

	counts[recent.MessageBytes] += all
	counts[recent.OpaqueBytes] += opaque
	counts[recent.CiphertextBytes] += ciphertext
}

func addRecords(counts recent.Counts, tls *seal.Stats) {
	counts[recent.DecryptedRecords] += tls.Records
	for why := range seal.NumCarried {
		if why != seal.CarriedShort {
			counts[recent.EncryptedRecords] += tls.Carried[why]
		}
	}

	counts[recent.UnsupportedSuites] += tls.Carried[seal.CarriedSuite]
	for _, connections := range tls.Suites {
		counts[recent.UnsupportedSuites] += connections
	}
}
