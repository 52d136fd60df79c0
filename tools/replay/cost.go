package replay

import (
	"slices"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/internal/base/linksize"
)

// A cost divides the bytes on a link by what they depend on, so that each part can be scaled from a sample to the
// whole capture.
type cost struct {
	// content is the topics and bodies, and headers is what the frames spend on headers and acknowledgements.
	content, headers float64
	// overhead is the framing and the transport's packets, apart from the keepalives.
	overhead float64
	// keepalives hardly depends on the window.
	keepalives float64
	// encoded counts the packets that the frames carry, and busy has the counts of a busyMeter.
	encoded float64
	busy    [len(busyWindows)]float64
}

// newCost returns the cost of a link whose frames were made by encoders with the given counters.
func newCost(link *carrier, encoders ...*aggregate.Stats) cost {
	total := link.total()
	c := cost{keepalives: float64(total.BytesKeepalives), busy: link.busy.counts}
	for _, s := range encoders {
		c.encoded += float64(s.Packets)
		c.content += s.Out[aggregate.PartTopics] + s.Out[aggregate.PartBodies] + s.Out[aggregate.PartVerbatim]
		c.headers += s.Out[aggregate.PartHeaders] + s.Out[aggregate.PartAcks]
	}
	c.overhead = float64(total.BytesWire) - c.content - c.headers - c.keepalives
	return c
}

// packets estimates how many packets the link would need if its frames waited for the given window.
func (c *cost) packets(window time.Duration) float64 {
	i, isListed := slices.BinarySearch(busyWindows[:], window)
	if !isListed {
		i--
	}
	return c.busy[i] + c.content/linksize.UDPPayload
}

// A sampledCost is the cost of a sample with one setting.
//
// The first block has the logins and meets a codec that has learnt nothing, so it stands only for itself. The other
// blocks stand for the rest of the capture.
type sampledCost struct{ first, all cost }

// scale returns the bytes of the whole capture with the setting of the trial, whose frames wait for the given window.
// It needs the cost of the whole capture and of the same sample with a reference setting.
//
// The reference accounts for the traffic that the sample lacks, and cancels what the cuts add:
//
//   - The content is that of the reference, whose codec has learnt from the whole capture. The sample only shows what the
//     trial adds to each packet.
//   - The headers grow from the sample to the capture as those of the reference do.
//   - The overhead grows with the packets that the trial's window would need, because a quiet hour may need as many as a
//     busy one. Frames that leave sooner, as when clients wait for acknowledgements, grow like those of the reference.
func (trial *sampledCost) scale(window time.Duration, whole *cost, reference *sampledCost) uint64 {
	// grow extends a figure from the first block and the sample to the capture, in proportion to one of the reference.
	grow := func(first, all float64, follows func(*cost) float64) float64 {
		sampled := follows(&reference.all) - follows(&reference.first)
		if sampled < 1 { // The other blocks add too little to be scaled by themselves.
			return all * max(follows(whole), 1) / max(follows(&reference.all), 1)
		}
		return first + (all-first)*(follows(whole)-follows(&reference.first))/sampled
	}
	first, all := &trial.first, &trial.all

	addedContent := grow(first.content-reference.first.content, all.content-reference.all.content,
		func(c *cost) float64 { return c.encoded })
	headers := grow(first.headers, all.headers, func(c *cost) float64 { return c.headers })

	byWindows := grow(first.overhead, all.overhead, func(c *cost) float64 { return c.packets(window) })
	byTraffic := grow(first.overhead, all.overhead, func(c *cost) float64 { return c.overhead })
	waited := min(reference.all.packets(window)/max(all.packets(0), 1), 1) // This share of the frames had its window.
	overhead := waited*byWindows + (1-waited)*byTraffic

	return uint64(max(whole.keepalives+whole.content+addedContent+headers+overhead, 0))
}

// busyWindows has the windows that trials use, from the shortest.
var busyWindows = [...]time.Duration{
	0, time.Millisecond, 2 * time.Millisecond, 5 * time.Millisecond, 10 * time.Millisecond, 20 * time.Millisecond,
	50 * time.Millisecond, 100 * time.Millisecond, time.Second, 4 * time.Second, 10 * time.Second,
}

// A busyMeter counts how many windows of each length in busyWindows are needed to cover the frames of each direction.
type busyMeter struct {
	counts [len(busyWindows)]float64          // counts has the sum of both directions.
	ends   [2][len(busyWindows)]time.Duration // ends has the end of each Direction's latest window.
}

// add takes the time of the next frame.
func (m *busyMeter) add(d Direction, now time.Duration) {
	for i, window := range busyWindows {
		if now >= m.ends[d][i] {
			m.counts[i]++
			m.ends[d][i] = now + window
		}
	}
}

// scaleSince multiplies what has been counted since an earlier reading.
func (m *busyMeter) scaleSince(before *busyMeter, factor float64) {
	for i, n := range before.counts {
		m.counts[i] = n + (m.counts[i]-n)*factor
	}
}
