package aggregate

import (
	"time"

	"sheaf/parsers"
)

// A schedule says when the frame goes for which a Merger gathers segments. Of each
// segment it knows how long that may wait, and of its group how many members there
// are and how many are expected. It knows no packet and no byte:
//
//	classify   how a segment may wait (patience.go)
//	add        it has come, and is a member of a group
//	foresee    it is a message: will another follow in time? (company.go)
//	fill       the frame takes no more
//	deadline   when the frame is due, and why; asked after each add
//	flushed    the frame has gone
//
// A segment waits only while waiting can pay. The frame goes at the earliest of
// these times, and takes along whatever else waits:
//
//   - At once, when it is full. While the carrier takes no more, the caller flushes
//     late, so frames grow up to there: batching adapts to the link by itself.
//   - At once, when nobody is missing. A group has a known set where the last
//     message like it, of the same topic, say, went to three flows or more. It is
//     complete when as many segments are there. The frame goes when all groups of
//     data that others could still join are complete; where there is none, when a
//     known set has acknowledged.
//   - At once, when nobody comes along: all data are singletons, segments like no
//     other, and no message is expected behind the last of them before the window
//     ends. Not on a metered or busy lane, and no sooner than quiet behind the last frame
//     of data, so that a burst that nobody expected does not go one by one. The first
//     message of its kind in a flow waits for quiet.
//   - At once, for what must not wait: SYN, FIN, RST, ICMP, connects. In a burst
//     of them only the first goes at once. The others share frames, which are an
//     interval apart: 1 ms at first, then 2, at most half a window.
//   - A window (5 ms) after the first data.
//   - When nothing has come for a time (quiet, 1 ms), where more is not expected: at
//     the end of a burst of copies whose set is not known; after twice that, where
//     half of each known set is there and the rest is late. A frame that goes for an
//     urgent segment by the end of the window is not sent sooner for quiet.
//   - At the limit of an acknowledgement or a keepalive (patience.go), which wait to
//     ride with others.
//   - For answers to keepalives, which have their company already, as soon as there are
//     as many as the peer's last frame called for; else at their limit.
//
// These rules use a window of at most burstWindow. With a longer one, a frame can become a
// batch (batch.go), which ends early only if it fills a packet or for urgent segments and keepalives.
//
// All of these are limits, not delays. On a fan-out that is known the frame waits
// for the spread of the copies: 2.3 ms at the median with 100 subscribers of
// mosquitto, 18 ms with 500, which is several frames.
//
// An example with the default times, in ms; TestTimeline runs it:
//
//	at    what comes                              due   why
//	 0.0  copy 1 of a message for a set of 100     5.0  window
//	 0.4  a singleton                              5.0  window
//	 1.1  copy 50                                  3.1  quiet: half of the set is there
//	 1.2  copy 51                                  3.2  quiet
//	 2.3  copy 100                                 2.3  complete; the singleton goes along
//	20.0  a SYN                                   20.0  urgent
//	20.3  a SYN of another client                 21.0  urgent, 1 ms after the last such frame
//	20.6  a singleton                             21.0  urgent; it goes along
//	21.2  a third SYN                             23.0  urgent, 2 ms after the last
//	40.0  an acknowledgement without payload      65.0  ack
//	50.0  a message that is not known             55.0  window
//	50.2  its second copy                         51.2  quiet
//	50.7  its third copy                          51.7  quiet; the acknowledgement goes along
type schedule struct {
	times
	arrivals

	// What outlives a frame.
	nextUrgent time.Duration // before it no frame goes for urgency
	interval   time.Duration // how long that was from the last one
	nextAlone  time.Duration // before it none goes for want of company
	called     int           // flows that the peer's last frame with payload brought some; set by the Merger
	asked      bool          // the last frame held a segment that asks
	messages   company
	keepalives company
	batch      batcher
}

// newSchedule returns that of a Config with its defaults. Until it has seen otherwise it
// expects company for messages, and none for keepalives.
func newSchedule(c Config) schedule {
	return schedule{
		times: times{
			window: min(c.Window, burstWindow), quiet: c.Quiet, ackWait: c.AckWait, pingWait: c.PingWait,
			urgentInterval: c.UrgentInterval, metered: c.Metered,
		},
		keepalives: company{mean: 2 * c.PingWait},
		batch:      newBatcher(c.Window),
	}
}

// times are those of the Config, none negative.
type times struct {
	window         time.Duration // from the first data
	quiet          time.Duration // from the last segment
	ackWait        time.Duration // from an acknowledgement, the most
	pingWait       time.Duration // from a keepalive, the most
	urgentInterval time.Duration // between frames for urgency, the least
	metered        bool          // messages wait whether or not company is expected
}

// arrivals are what came since the last frame.
type arrivals struct {
	packets      int
	oldest, last time.Duration // when the first and the last of them came
	waited       time.Duration // of all of them together, until the last came
	full         bool

	asks  bool     // one of them does
	alone deadline // where no message is expected behind the last one within the window

	urgent, data        bool          // there are segments of the class
	urgentAt, firstData time.Duration // when the first of each came
	acks, pings         deadline      // the earliest of their limits
	pongs               int

	allAcked, halfAcked bool // a known set has acknowledged, or half of it

	// A group of data with one member and no known set is a singleton. Others share the
	// carrier's packet with it, no more, so nothing waits for it.
	gathering int // groups of data that others may still join: with a known set, or with two members
	complete  int // of these, those with all members of the known set
	half      int // of these, those with half of them or more
	bursts    int // of these, those of which no set is known
}

// A deadline is the earliest of some times. Its zero value has none.
type deadline struct {
	at  time.Duration
	set bool
}

// by moves the deadline forward to a time, unless it is before it.
func (d *deadline) by(at time.Duration) {
	if !d.set || at < d.at {
		*d = deadline{at, true}
	}
}

// A groupWait is what a schedule has to know of a group; the Merger keeps it with
// the group. The zero value is right for a new group without payload and for a
// packet that is carried as it is: nothing is like them, so they wait for nobody.
type groupWait struct {
	payload  bool // set by the Merger: its members have some, so that others can be like them
	expected int  // set by the Merger: flows in the known set, 0 where none is known
	members  int  // so far
	complete bool // it is counted in arrivals.complete
	half     bool // it is counted in arrivals.half
}

func (g *groupWait) known() bool      { return g.expected >= leastSet }
func (g *groupWait) isComplete() bool { return g.known() && g.members >= g.expected }
func (g *groupWait) isHalf() bool     { return g.known() && 2*g.members >= g.expected }

// Where other values were measured, it was on the captures of testdata but for the
// encrypted and the bulk one, with the carrier's 45 bytes a frame; they tell what a
// wait saves, not what a host does while it waits.
const (
	// leastSet is how many flows a known set has at least. Smaller groups are not
	// learned (codec.setMinimum), so that a smaller set is what is left of one that ended.
	leastSet = 3
	// halfQuiet is how many times quiet ends the wait for the rest of a known set
	// of which half is there. Measured at a round trip of 40 ms, where one host
	// delays its acknowledgement and the broker has Nagle on, so that it holds its
	// next message until all have acknowledged: messages came 26 ms late for
	// seconds when the others waited for that host; with this, 2 ms. Copies for such
	// a host come as late. With 1 the captures take 1.2 % more bytes, with 4 0.7 %
	// less, and one's mean wait (mixed-20) is 2.3 ms for 1.4; without it 9 ms.
	halfQuiet = 2
	// busyMessages is with how many messages in a window, in the mean, a lane is busy:
	// somebody will come, if not the same as last time. Chosen, not measured.
	busyMessages = 2
	// burstShare is the part of a window that frames for urgency are apart at most, so
	// that the mean wait in a burst of connects is a quarter of a window. With 4 the
	// capture in which 500 clients connect takes 43 % more bytes, with 1 22 % less.
	burstShare = 2
)

// add notes that a segment has come and is of group g.
func (s *schedule) add(now time.Duration, p patience, g *groupWait) {
	if s.packets == 0 {
		s.oldest, s.last = now, now
	}
	s.waited += time.Duration(s.packets) * (now - s.last)
	s.last = now
	s.packets++
	g.members++
	s.asks = s.asks || p.asks
	switch p.class {
	case parsers.ClassUrgent:
		if !s.urgent {
			s.urgent, s.urgentAt = true, now
		}
	case parsers.ClassPing:
		s.pings.by(now + p.limit)
	case parsers.ClassPong:
		s.pings.by(now + p.limit)
		s.pongs++
	case parsers.ClassAck:
		s.acks.by(now + p.limit)
		s.batch.addAck(now)
		s.allAcked = s.allAcked || g.isComplete()
		s.halfAcked = s.halfAcked || g.isHalf()
	default:
		if !s.data {
			s.data, s.firstData = true, now
		}
		if g.payload {
			s.gather(g)
		}
	}
}

// foresee notes that the segment last added is a message of a kind, in the flow that has h.
func (s *schedule) foresee(h *habits, kind uint16) {
	gap, learned := s.messages.expect(s.last, s.window, h[:], kind)
	busy := busyMessages*s.messages.mean < s.window
	switch {
	case s.metered, busy, s.last+gap <= s.firstData+s.window:
		s.alone = deadline{}
	case learned:
		s.alone = deadline{max(s.last, s.nextAlone), true}
	default: // it may be the first copy of a new fan-out
		s.alone = deadline{s.last + s.quiet, true}
	}
}

// expectRest records that the segment last added will be followed by the rest of its message.
func (s *schedule) expectRest() { s.alone = deadline{} }

// gather notes that g, whose segments have payload, has one more that is data.
func (s *schedule) gather(g *groupWait) {
	switch {
	case g.members == 1 && g.known():
		s.gathering++
	case g.members == 2 && !g.known():
		s.gathering++
		if g.expected == 0 {
			s.bursts++
		}
	}
	if !g.complete && g.isComplete() {
		g.complete = true
		s.complete++
	}
	if !g.half && g.isHalf() {
		g.half = true
		s.half++
	}
}

// fill notes that the frame takes no more.
func (s *schedule) fill() { s.full = true }

// deadline returns when the frame is due, and for what reason. It reports false
// while nothing waits.
func (s *schedule) deadline() (at time.Duration, why Reason, ok bool) {
	switch {
	case s.packets == 0:
		return 0, 0, false
	case s.full:
		return s.last, FlushFull, true
	case s.batch.due.set: // A complete group does not end a batch.
	case s.gathering > 0 && s.complete == s.gathering, s.gathering == 0 && s.allAcked,
		!s.data && s.pongs > 0 && s.pongs >= s.called:
		return s.last, FlushComplete, true
	}
	at = 1<<63 - 1
	by := func(due time.Duration, reason Reason) {
		if due < at {
			at, why = due, reason
		}
	}
	if s.urgent {
		by(max(s.urgentAt, s.nextUrgent), FlushUrgent)
	}
	if s.batch.due.set {
		by(s.batch.due.at, FlushWindow)
	} else if s.data && s.firstData+s.window < at {
		by(s.firstData+s.window, FlushWindow)
		if s.alone.set && s.gathering == 0 {
			by(s.alone.at, FlushAlone)
		}
		if s.bursts > 0 && s.bursts == s.gathering {
			by(s.last+s.quiet, FlushQuiet)
		}
		if s.half > 0 && s.half == s.gathering {
			by(s.last+halfQuiet*s.quiet, FlushQuiet)
		}
	}
	if s.pings.set {
		by(s.pings.at, FlushPing)
	}
	if s.acks.set && !s.batch.due.set {
		by(s.acks.at, FlushAck)
		if s.halfAcked && s.gathering == 0 {
			by(s.last+halfQuiet*s.quiet, FlushQuiet)
		}
	}
	return at, why, true
}

// waits returns how long the segments of a frame that goes now have waited, all
// together, and the one that waited longest.
func (s *schedule) waits(now time.Duration) (all, longest time.Duration) {
	if s.packets == 0 {
		return 0, 0
	}
	return s.waited + time.Duration(s.packets)*(now-s.last), now - s.oldest
}

// flushed notes that the frame went, and begins the next.
func (s *schedule) flushed(now time.Duration) {
	if s.data {
		s.nextAlone = now + s.quiet
	}
	s.asked = s.asks
	if s.urgent {
		s.spread(now)
	}
	s.arrivals = arrivals{}
	s.batch.flushed()
}

// spread works out when the next frame may go for urgency, after one at now. The
// first urgent segment after a pause goes at once. Where those of this frame had
// to wait, or missed that by less than a window, a burst is going on, a hundred clients
// that connect, say: then twice as many share the next frame, until frames are half a
// window apart, since each costs the carrier more than most connects do.
func (s *schedule) spread(now time.Duration) {
	next := s.urgentInterval
	if s.urgentAt < s.nextUrgent+s.window {
		next = max(next, min(2*s.interval, s.window/burstShare))
	}
	s.interval = next
	s.nextUrgent = now + next
}
