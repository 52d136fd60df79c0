package forecast

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"time"

	"sheaf/parsers/ip"
)

const (
	// maxSeries bounds the series of a periodMeter. With more, none is judged by itself.
	maxSeries = 256
	// fewSeries is the number of series below which single exchanges do not show a rate.
	fewSeries = 8
	// minPeriod is the shortest period that is measured. A capture of some minutes has many of a shorter one.
	minPeriod = 10 * time.Second
	// minGap is the shortest gap that is added to a capture. A shorter one hardly changes a capture of some minutes, and
	// in one of some seconds it is more likely a pause after the logins.
	minGap = 1500 * time.Millisecond
	// jitter is the share by which the gaps of a periodic series may differ.
	jitter = 0.1
	// maxSizeRatio is how many times larger than a device's exchanges those of a device of the same kind may be.
	maxSizeRatio = 2
)

// A gapMeter finds the usual pause in a series of events.
type gapMeter struct {
	last, longest time.Duration
	squares       float64 // squares sums the squares of the seconds between the events, apart from the longest gap.
}

// add takes the time of the next event, counted from the first.
func (g *gapMeter) add(at time.Duration) {
	gap := at - g.last
	shorter := min(gap, g.longest).Seconds()
	g.last = at
	g.longest = max(gap, g.longest)
	g.squares += shorter * shorter
}

// usual returns the mean gap in the given span, without an unusual pause, which may be 0. Weighting each gap by its
// length finds the period even if the events come in bursts.
func (g *gapMeter) usual(span, unusual time.Duration) time.Duration {
	squares := g.squares
	if unusual == 0 || g.longest < unusual {
		squares += g.longest.Seconds() * g.longest.Seconds()
	}
	return time.Duration(squares / max(span-unusual, time.Second).Seconds() * float64(time.Second))
}

// A series is the packets between two hosts.
type series struct {
	first time.Duration
	gaps  gapMeter // gaps counts from first.
	bytes uint64
}

// longestEdge returns the longer of the silences before and after the series, in a capture of the given length.
func (s *series) longestEdge(length time.Duration) time.Duration {
	return max(s.first, length-s.first-s.gaps.last)
}

// isBrief reports whether the series takes so little of a capture that it is a single exchange.
func (s *series) isBrief(length time.Duration) bool { return s.gaps.last < min(minPeriod, length/10) }

// fits reports whether the series would have shown in the silences at its ends if it had the given period.
func (s *series) fits(period, length time.Duration) bool {
	return float64(s.longestEdge(length)) <= (1+jitter)*float64(period)
}

// period returns the interval at which the series recurs throughout a capture, or 0 if it is not regular.
func (s *series) period(length time.Duration) time.Duration {
	period := s.gaps.usual(s.gaps.last, 0)
	isRegular := float64(period) >= (1-jitter)*float64(s.gaps.longest)
	if !isRegular || period < minPeriod || !s.fits(period, length) {
		return 0
	}
	return period
}

// A periodMeter finds the time for which the packets of a link stand. The zero value is ready for use.
//
// A capture of one and a half periods has either one or two of a device's reports. The length of the capture would
// therefore give a month that depends on where it happened to end. The device's own period does not.
type periodMeter struct {
	series    []series
	hosts     map[[2]netip.Addr]int // hosts has the index of each series.
	isCrowded bool                  // isCrowded is set if a series has found no room.
}

// add takes the next packet, which is borrowed for the call.
func (m *periodMeter) add(at time.Duration, packet []byte) {
	if m.isCrowded {
		return
	}

	var hosts [2]netip.Addr
	var h ip.Header
	if h.ParseShallow(packet) == nil {
		hosts = [2]netip.Addr{h.Src(), h.Dst()}
	}
	if hosts[1].Less(hosts[0]) {
		hosts[0], hosts[1] = hosts[1], hosts[0]
	}

	i, ok := m.hosts[hosts]
	if !ok && len(m.series) == maxSeries {
		*m = periodMeter{isCrowded: true}
		return
	}
	if !ok {
		if m.hosts == nil {
			m.hosts = make(map[[2]netip.Addr]int)
		}
		i = len(m.series)
		m.hosts[hosts] = i
		m.series = append(m.series, series{first: at})
	}
	s := &m.series[i]
	s.gaps.add(at - s.first)
	s.bytes += uint64(len(packet))
}

// period returns the time in which the series send as many bytes as they have in a capture of the given length. An
// irregular series is taken to have been observed for the second time that is given.
func (m *periodMeter) period(length, observed time.Duration) time.Duration {
	if !slices.ContainsFunc(m.series, func(s series) bool { return s.period(length) > 0 }) {
		return observed
	}

	var bytes, rate float64
	for i := range m.series {
		s := &m.series[i]
		own := observed
		if period := s.period(length); period > 0 {
			own = s.gaps.last + period
		} else if s.isBrief(length) {
			own = cmp.Or(m.likelyPeriod(s, length), observed)
		}
		bytes += float64(s.bytes)
		rate += float64(s.bytes) / float64(own)
	}
	return time.Duration(bytes / rate)
}

// likelyPeriod returns the period of a single exchange, or 0. If the exchange resembles those of a periodic series, it is
// probably a device of the same kind, whose next report came too late.
func (m *periodMeter) likelyPeriod(single *series, length time.Duration) time.Duration {
	var slowest time.Duration
	for i := range m.series {
		s := &m.series[i]
		period := s.period(length)
		if period <= slowest || !single.fits(period, length) {
			continue
		}

		exchanges := math.Round(float64(s.gaps.last+period) / float64(period))
		if float64(single.bytes)*exchanges <= maxSizeRatio*float64(s.bytes) {
			slowest = period
		}
	}
	return slowest
}

// showsRate reports whether a capture of the given length shows how often its traffic recurs.
func (m *periodMeter) showsRate(length time.Duration) bool {
	for i := range m.series {
		if !m.series[i].isBrief(length) {
			return true
		}
	}
	return m.isCrowded || len(m.series) >= fewSeries
}
