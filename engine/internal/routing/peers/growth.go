package peers

import (
	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/seal"
	"sheaf/internal/base/recent"
	"sheaf/parsers"
)

// SampleGrowth dates the growth of the active peers' counters. It must be called several times a minute.
func (s *Set) SampleGrowth() {
	for _, p := range s.Active() {
		p.sampleGrowth()
	}
}

// reportGrowth returns the growth for a peer's status. Once the operator has added the certificate that the hint about
// ciphertext asks for, the ways of the devices explain whatever stays encrypted.
func (s *Set) reportGrowth(p *Peer) recent.Counts {
	growth := p.sampleGrowth()
	if server := p.ciphertext().Server; s.ownBasis.Load().decrypts(server) || p.siteBasis.Load().decrypts(server) {
		growth[recent.CiphertextBytes] = 0
	}
	return growth
}

// sampleGrowth returns the recent growth of the counters that warnings and hints rest on.
func (p *Peer) sampleGrowth() recent.Counts { return p.growth.Sample(p.Clock.Now(), p.counts) }

// counts returns the totals of those counters. It leaves out the traffic while a lane is busy.
func (p *Peer) counts() recent.Counts {
	counts := recent.Counts{}
	for _, l := range p.Lanes {
		isComplete := l.PeekSent(func(sent *aggregate.Stats) {
			addMessages(counts, sent, l.Codec.Registry)
			addRecords(counts, &sent.TLS)
		})
		if !isComplete {
			clear(counts)
			break
		}
	}

	counts[recent.Throttled] = uint64(p.Meter.Throttled())
	counts[recent.EndedEpochs] = p.Budget.Status().Ended
	return counts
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
