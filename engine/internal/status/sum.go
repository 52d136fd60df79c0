package status

// Add adds the counters of o that the metrics report, and its memory use, to p. It leaves out what
// describes a single connection, such as the state and the round-trip time, and the lists of topics
// and devices. Afterwards p shares no memory with o.
func (p *Peer) Add(o *Peer) {
	p.Refusals.Source += o.Refusals.Source
	p.Refusals.Reach += o.Refusals.Reach
	p.Refusals.Rate += o.Refusals.Rate
	p.Throttled += o.Throttled
	p.Memory.Received += o.Memory.Received
	p.Memory.Sent += o.Memory.Sent
	p.Memory.Budget += o.Memory.Budget
	p.Memory.Ended += o.Memory.Ended
	p.Datagrams.Sent += o.Datagrams.Sent
	p.Datagrams.Repeated += o.Datagrams.Repeated
	p.Datagrams.Losses += o.Datagrams.Losses
	p.Sent.add(&o.Sent)
	p.Received.add(&o.Received)
	for i := range o.Lanes {
		if i == len(p.Lanes) {
			p.Lanes = append(p.Lanes, Lane{Class: o.Lanes[i].Class})
		}
		p.Lanes[i].add(&o.Lanes[i])
	}
}

func (t *Traffic) add(o *Traffic) {
	t.Packets += o.Packets
	t.Bytes += o.Bytes
	t.Frames += o.Frames
	t.BytesFrames += o.BytesFrames
	t.CarrierPackets += o.CarrierPackets
	t.BytesWire += o.BytesWire
	t.Link.Frames += o.Link.Frames
	t.Link.Headers += o.Link.Headers
	t.Link.Handshakes += o.Link.Handshakes
	t.Link.Keepalives += o.Link.Keepalives
	t.Link.Acknowledgements += o.Link.Acknowledgements
	t.Link.Retransmissions += o.Link.Retransmissions
}

func (l *Lane) add(o *Lane) {
	l.Epochs += o.Epochs
	l.Dropped += o.Dropped
	l.Verbatim += o.Verbatim
	l.Packets += o.Packets
	l.Waited += o.Waited
	l.Contexts += o.Contexts
	l.Flushes = addCounts(l.Flushes, o.Flushes)
	l.Hits = addCounts(l.Hits, o.Hits)
	l.Messages = addCounts(l.Messages, o.Messages)
	l.TLS.Connections += o.TLS.Connections
	l.TLS.Records += o.TLS.Records
	l.TLS.Bytes += o.TLS.Bytes
	l.TLS.Carried = addCounts(l.TLS.Carried, o.TLS.Carried)
	l.TLS.Suites = addCounts(l.TLS.Suites, o.TLS.Suites)
}

func addCounts[K comparable](sum, counts map[K]uint64) map[K]uint64 {
	if sum == nil {
		sum = make(map[K]uint64, len(counts))
	}
	for key, n := range counts {
		sum[key] += n
	}
	return sum
}
