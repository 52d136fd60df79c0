package codec

import (
	"slices"
	"time"

	"sheaf/engine/aggregate/internal/dedup"
)

const (
	// minStored is the shortest modelled body that is added to the history, the window of recent payload from
	// which later bodies can copy (SPEC.md 14.3).
	minStored = 128
	// minRepeat is the shortest message that bypasses the model when it repeats bytes in the history. The model
	// codes a shorter repeat in fewer bytes than a copy's distance takes.
	minRepeat = 256
	// A body counts as a repeat if copies from the history shrink it by a factor of repeatRatio.
	repeatRatio = 32
	// copyCost is the approximate encoded size of a copy with an explicit distance, in bytes.
	copyCost = 5
	// maxDenseFrame is the largest total size of a frame's bodies for which the encoder searches for short copies.
	// A larger frame gives zstd enough context of its own, and zstd is faster.
	maxDenseFrame = 16 << 10
	// denseRate limits the search for short copies to a few percent of a CPU. It is both the rate in bytes per
	// second and the burst. The search then covers all data on a slow link and does not slow down a fast one.
	denseRate = 256 << 10
)

// A copyPlan says which parts of a body are copied from the history, and whether the body is added to it. The
// decoder sets only store.
type copyPlan struct {
	copies []dedup.Copy // copies is borrowed from the Finder until the next body.
	store  bool         // store is set if the body enters the history.
	target int          // target is the size to which the history may grow.
}

// saving estimates how many bytes the copies save.
func (p *copyPlan) saving() (n int) {
	for _, c := range p.copies {
		n += c.Len - copyCost
	}
	return n
}

// isChance reports whether a span has copies, but only such as any two series of digits share. They save a few
// percent at most, because zstd codes their bytes almost as cheaply.
func (p *copyPlan) isChance(s *Span) bool {
	// These bound the mean length of a copy, and what zstd needs for it.
	const (
		chanceLen  = 8
		chanceBits = 28
	)
	n := len(p.copies)
	copied := p.saving() + n*copyCost
	return copied < n*chanceLen && 8*(copied*int(s.zstdCost())/costScale) < n*chanceBits
}

// A chanceRun counts the consecutive segments of a message whose copies arose by chance, up to maxChanceRun. At that
// length, the rest of the message is expected to be the same.
type chanceRun uint8

const maxChanceRun chanceRun = 3

func (r *chanceRun) add(isChance bool) {
	if isChance {
		*r = min(*r+1, maxChanceRun)
	} else {
		*r = 0
	}
}

// A copySearch holds the encoder's state for finding copies in the history.
type copySearch struct {
	finder    dedup.Finder
	sizer     dedup.Sizer
	maxTarget int           // maxTarget bounds the size that sizer asks for.
	dense     bool          // dense is set if the current frame is searched for short copies.
	hurried   bool          // hurried is set if there is no time to search the current body.
	futile    int           // futile counts the random-looking bytes since short copies last paid, modulo noisePeriod.
	paidAt    time.Duration // paidAt is when the bytes searched so far will have drained at denseRate.
}

// admit reports whether n more bytes may be searched for short copies, and charges for them.
func (c *copySearch) admit(now time.Duration, n int) bool { return c.dense && c.charge(now, n) }

// charge is like admit, for a frame of any size.
func (c *copySearch) charge(now time.Duration, n int) bool {
	if c.hurried || c.paidAt >= now+time.Second {
		return false
	}
	c.paidAt = max(c.paidAt, now) + time.Duration(n)*time.Second/denseRate
	return true
}

func (c *copySearch) beginFrame(groups []Group) {
	size := 0
	for i := range groups {
		for k := range groups[i].Spans {
			size += len(groups[i].Spans[k].Body)
		}
	}

	c.dense = size <= maxDenseFrame
}

// hasHistory reports whether the direction keeps recent payload to copy from. A direction that isolates flows (a
// private one) does not, because even the distance of a copy would reveal something about other flows.
func (s *state) hasHistory() bool { return s.limits.History != 0 && !s.private }

// codeLiteral codes a body of at most limit bytes without the body model.
func (x *codec) codeLiteral(s *Span, limit int) error {
	c := &x.coder
	length := x.models.literalLen.Uint(c, uint64(len(s.Body)))
	if length > uint64(limit) {
		return invalid("more literal bytes than fit the packet")
	}
	n := int(length)

	if !x.hasHistory() {
		var ok bool
		if s.Body, ok = c.Literal(s.Body, n); !ok {
			return invalid("not enough literal bytes")
		}
		return nil
	}

	if c.Reading() {
		x.body = slices.Grow(x.body[:0], n)[:n]
		s.Body = x.body
	}
	copied, err := x.history.Code(c, s.Body, x.copyPlan.copies)
	if err != nil {
		return invalid(err.Error())
	}

	x.copyPlan.store = x.history.CodeStore(c, copied, x.copyPlan.store)
	return nil
}

// stores reports whether a new body enters the history.
func (x *codec) stores(s *Span) bool {
	if !x.hasHistory() {
		return false
	}
	if s.literal {
		return x.copyPlan.store
	}
	// A short body after a long one is often the rest of it, and would leave a gap in a file.
	return len(s.Body) >= minStored || x.afterLong
}

func (x *codec) storeBody(s *Span) {
	x.copyPlan.store = x.stores(s)
	if x.copyPlan.store {
		x.history.Store(&x.coder, s.Body, x.copyPlan.target)
	}
	x.afterLong = x.copyPlan.store && len(s.Body) >= minStored
}

// findRepeats starts the copy plan for a new body. It reports whether so much of the body can be copied from the
// history that the model is not needed.
func (e *Encoder) findRepeats(s *Span) bool {
	e.copyPlan = copyPlan{}
	if !e.hasHistory() || s.Encrypted {
		return false
	}

	copies := e.search.finder.Long(&e.history, s.Body)
	if e.editBudgetSpent() {
		copies = nil
	}

	novel := len(s.Body)
	for _, c := range copies {
		novel -= c.Len
	}
	// A repeat is not stored again, so any number of downloads occupy one copy.
	e.copyPlan = copyPlan{copies: copies, store: novel > len(s.Body)/repeatRatio}
	if s.noise && e.copyPlan.store && len(s.Body) > maxTrial {
		e.searchNoise(s)
	}

	isShortMessage := len(s.Body) < minRepeat && s.At == 0 && !s.noise
	if len(copies) == 0 || isShortMessage {
		return false
	}
	if novel == 0 && len(copies) == 1 {
		return true
	}

	// The message header is not counted, because each device may receive the same data under its own topic.
	cost := max(novel-s.Split, 0) + copyCost*len(copies)
	return cost <= len(s.Body)/repeatRatio && !similar(e.base(s), s.Body)
}

// planCopies completes the copy plan after the encoder has chosen between literals and the model.
func (e *Encoder) planCopies(g *Group, s *Span) {
	if !e.stores(s) {
		return
	}

	if s.literal && !s.noise && !e.editBudgetSpent() && e.search.admit(e.now, len(s.Body)) {
		e.copyPlan.copies = e.search.finder.All(&e.history, s.Body)
		if s.At >= largeMessage && len(g.Members) > 0 {
			g.Members[0].Flow.chance.add(e.copyPlan.isChance(s))
		}
	}

	e.copyPlan.target = min(e.search.sizer.Target(&e.history, e.now, len(s.Body)), e.search.maxTarget)
}

// indexBody makes a body searchable after it has been stored.
func (e *Encoder) indexBody(s *Span) {
	if s.depth < 0 && e.copyPlan.store {
		e.search.finder.Index(&e.history, s.Body)
	}
}
