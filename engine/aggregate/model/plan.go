package model

import "bytes"

// A Plan is the list of token edits with which a writer turns a base into a body. Its quality affects the size of
// a frame but not its meaning, and readers need none. The zero value is empty, and Make reuses its buffers.
//
//	base   {"t":21.5,"state":"running"}
//	body   {"t":21.4,"state":"idle now"}
//	edits  keep {"t":, change 21.5 to 21.4, keep ,"state":", replace running with idle,
//	       insert " now", keep "}
type Plan struct {
	ops      []edit
	old, new []token // the tokens of the base and of the body
	made     bool
	base     int // the lengths of the inputs, to detect use of the plan with other ones
	body     int
}

// An editKind says what happens to a token of the base. The values are part of the wire format (SPEC.md 5.2).
type editKind uint8

const (
	editSame    editKind = iota // The token is kept.
	editNumber                  // The token is a number that changes by a coded difference.
	editReplace                 // The token is replaced by new bytes.
	editInsert                  // New bytes are inserted before the token.
	editDelete                  // The token is dropped.
	editEnd                     // The body ends, and the rest of the base is dropped.
)

// An edit is one step from a base to a body.
type edit struct {
	kind editKind
	n    int // the number of new bytes
}

// Make computes the edits that turn base into body, both of which are borrowed for the call. It returns the number
// of new bytes in the edits, excluding a random-looking tail. If that number exceeds limit, it stops early and
// Made returns false.
func (p *Plan) Make(base, body []byte, limit int) (literals int) {
	p.made = false
	p.base = len(base)
	p.body = len(body)
	p.ops = p.ops[:0]
	if random(base, body) {
		p.Replace(base, body)
		return 0
	}
	p.old = tokens(p.old[:0], base)
	p.new = tokens(p.new[:0], body)
	s := planner{Plan: p, base: base, body: body, budget: resyncBudget + 2*len(p.new)}
	for s.i < len(p.old) && s.j < len(p.new) {
		if s.same(s.i, s.j) {
			s.step(editSame, 0)
			continue
		}
		if s.literals > limit {
			return s.literals
		}
		s.differ()
	}
	if s.j < len(p.new) {
		s.emit(editInsert, len(body)-p.new[s.j].at)
	}
	// Without this edit, a reader would go on to the end of the base.
	if s.i < len(p.old) {
		s.emit(editEnd, 0)
	}
	p.made = s.literals <= limit
	return s.literals
}

// Replace makes a plan that ignores base and inserts the whole body, which must not be empty.
func (p *Plan) Replace(base, body []byte) {
	p.made = true
	p.base = len(base)
	p.body = len(body)
	p.ops = append(p.ops[:0], edit{editInsert, len(body)}, edit{editEnd, 0})
}

// Made reports whether the last call of Make or Replace produced a complete plan.
func (p *Plan) Made() bool { return p.made }

// edits returns the plan's edits. It panics if the plan was not made for these inputs, because the frame would
// otherwise decode to a different body. Only a programming error can cause that.
func (p *Plan) edits(base, body []byte) []edit {
	if p == nil || !p.made || p.base != len(base) || p.body != len(body) {
		panic("model: a body is written without its plan")
	}
	return p.ops
}

// A planner holds the state of one call of Make. i and j are the next tokens of the base and the body.
type planner struct {
	*Plan
	base, body []byte
	i, j       int
	literals   int // new bytes so far
	lost       int // mismatches after which resync found no match
	budget     int // comparisons that resync may still make
}

// emit adds an edit, and merges consecutive insertions.
func (s *planner) emit(kind editKind, n int) {
	s.literals += n
	if last := len(s.ops) - 1; kind == editInsert && last >= 0 && s.ops[last].kind == editInsert {
		s.ops[last].n += n
		return
	}
	s.ops = append(s.ops, edit{kind, n})
}

// step adds an edit that consumes one token of the base and one of the body.
func (s *planner) step(kind editKind, n int) {
	s.emit(kind, n)
	s.i++
	s.j++
}

// same reports whether token i of the base equals token j of the body.
func (s *planner) same(i, j int) bool {
	return s.old[i].n == s.new[j].n && bytes.Equal(s.old[i].of(s.base), s.new[j].of(s.body))
}

// differ adds the edits for a mismatch, up to the point where base and body match again.
func (s *planner) differ() {
	old, new := s.old[s.i], s.new[s.j]
	numbers := old.kind == tokenNumber && new.kind == tokenNumber && sameFormat(old.of(s.base), new.of(s.body))
	// Two numbers may be different fields, if one has been inserted or removed. They count as the same field at once
	// only if the next tokens line up too.
	if numbers && s.nextMatches() {
		s.step(editNumber, 0)
		return
	}
	a, b := -1, 0
	if s.lost < lostLimit {
		if random(s.base[old.at:], s.body[new.at:]) {
			rest := len(s.body) - new.at
			s.emit(editInsert, rest)
			// No other coding would shorten a random tail, so it does not count against the limit.
			s.literals -= rest
			s.j = len(s.new)
			return
		}
		a, b = s.resync()
	}
	if a < 0 {
		s.lost++
		if numbers {
			s.step(editNumber, 0)
		} else {
			s.step(editReplace, new.n)
		}
		return
	}
	for ; a > 0 && b > 0; a, b = a-1, b-1 {
		s.step(editReplace, s.new[s.j].n)
	}
	for ; b > 0; b-- {
		s.emit(editInsert, s.new[s.j].n)
		s.j++
	}
	for ; a > 0; a-- {
		s.emit(editDelete, 0)
		s.i++
	}
}

// nextMatches reports whether base and body still line up after the current tokens. They do if the next tokens are
// equal or are both numbers, or if both inputs end.
func (s *planner) nextMatches() bool {
	i, j := s.i+1, s.j+1
	if i == len(s.old) || j == len(s.new) {
		return i == len(s.old) && j == len(s.new)
	}
	return s.same(i, j) || (s.old[i].kind == tokenNumber && s.new[j].kind == tokenNumber)
}

const (
	// resyncBudget is how many comparisons resync may make for one plan, plus two for each token. That is enough
	// for similar bodies and wastes little on dissimilar ones. On testdata/recorded, 500 and 8000 give the same
	// frames, and 100 makes RabbitMQ's 10 % longer.
	resyncBudget = 2000
	// resyncReach is how many tokens resync looks ahead in each input. A value of 12 makes RabbitMQ's frames 12 %
	// longer, because its headers vary. 48 makes them 2 % shorter, but a failed search then takes 2,400
	// comparisons instead of 624.
	resyncReach = 24
	// lostLimit is the number of failed searches after which the rest of the body is compared token by token. On
	// testdata/recorded, 2 makes frames 0.1 % longer and 32 makes no difference.
	lostLimit = 8
)

// resync finds the nearest point at which base and body match again, a tokens ahead in the base and b in the body.
// A match is one token of at least three bytes, two consecutive tokens, or the last token of both. a is -1 if
// there is none nearby.
func (s *planner) resync() (a, b int) {
	for sum := 1; sum <= 2*resyncReach; sum++ {
		for a := max(0, sum-resyncReach); a <= min(sum, resyncReach); a++ {
			s.budget--
			if s.budget < 0 {
				return -1, 0
			}
			i, j := s.i+a, s.j+sum-a
			if i >= len(s.old) || j >= len(s.new) || !s.same(i, j) {
				continue
			}
			oldEnds, newEnds := i+1 == len(s.old), j+1 == len(s.new)
			long := s.new[j].n >= 3
			bothEnd := oldEnds && newEnds
			bothGoOn := !oldEnds && !newEnds
			if long || bothEnd || (bothGoOn && s.same(i+1, j+1)) {
				return a, sum - a
			}
		}
	}
	return -1, 0
}

// sameFormat reports whether the number new has the same format as old, so that it can be coded as a difference.
func sameFormat(old, new []byte) bool {
	var buf [maxDigits + 2]byte
	o := parseNumber(old)
	n := parseNumber(new)
	return o.frac == n.frac && bytes.Equal(appendLike(buf[:0], n.value, o), new)
}
