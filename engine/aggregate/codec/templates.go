package codec

import (
	"bytes"

	"sheaf/engine/aggregate/internal/mix"
)

const (
	// templateDepth is how many bodies a template stores. Copies of one message can be a round trip apart (30 to
	// 80 ms behind a broker that uses Nagle's algorithm), and a topic can have three newer messages in that time.
	// On the test captures, a depth of 2 costs 0.01 % more bytes and 8 saves 0.01 %.
	templateDepth = 4
	// maxBody is the longest body that a template stores, in bytes. It only bounds memory: values of 4 and 64 kB
	// give the same results on the test captures.
	maxBody = 1 << 14

	// setMinimum is the fewest members for which a group updates its template's recipient set. A value of 2 costs
	// 0.01 % more bytes. 6 saves 0.1 %, but the encoder could then not tell when a small fan-out is complete.
	setMinimum = 3
	// setMisses is how many consecutive absences remove a flow from a recipient set. A value of 3 costs 0.06 %
	// more bytes. 48 saves 0.02 %, but batching would wait for a departed client four times as often.
	setMisses = 12
	// setLimit bounds a recipient set and the candidate list of flows that are expected to acknowledge. The limit
	// on packets per frame bounds them too.
	setLimit = 1 << 13
)

// A template holds the state for a series of similar spans, such as the messages of one topic. Its newest bodies
// predict the next one, and its set lists the flows that recently received them.
type template struct {
	bodies [templateDepth][]byte // a ring buffer of bodies, without their per-flow fields
	count  int
	newest int
	exact  bool   // whether its last span repeated a stored body
	holes  []Hole // the holes of its last span
	set    []setMember
	next   templateNumber // the template that last followed this one in the same flow
	follow templateNumber // the template that last followed this one among groups with several members
	clock  uint32         // when the newest body was coded
	older  templateNumber // older and newer link the LRU list
	newer  templateNumber
	used   bool

	topic   mix.Topic
	methods uint32 // methods holds how its last eight bodies were coded, the newest lowest.

	private *private // nil unless the direction isolates flows
}

// A setMember is a flow that gets a template's messages.
type setMember struct {
	cid    CID
	misses uint8 // consecutive groups of the template that did not include the flow
}

// body returns the k-th newest body.
func (t *template) body(k int) []byte {
	return t.bodies[(t.newest+templateDepth-k)%templateDepth]
}

// find returns k if body equals the k-th newest body, and -1 if it equals none.
func (t *template) find(body []byte) int {
	for k := range t.count {
		if bytes.Equal(t.body(k), body) {
			return k
		}
	}
	return -1
}

// templates is the table of templates. It is bounded in entries and in bytes, and evicts the least recently used.
type templates struct {
	table          []*template
	bytes          int // memory allocated for all bodies and sets
	oldest, newest templateNumber
	free           []templateNumber
}

// at returns template n, which may have been evicted. n must be inside the table.
func (t *templates) at(n templateNumber) *template { return t.table[n.index()] }

// holds reports whether template n is in use.
func (t *templates) holds(n templateNumber) bool {
	return n.index() < uint32(len(t.table)) && t.at(n).used
}

// take allocates a template and returns its number. If max are in use, it evicts the least recently used.
func (t *templates) take(max int) templateNumber {
	if n := len(t.free); n > 0 {
		i := t.free[n-1]
		t.free = t.free[:n-1]
		t.link(i)
		return i
	}

	if len(t.table) >= max {
		t.drop(t.oldest)
		return t.take(max)
	}

	t.table = append(t.table, new(template))
	i := templateAt(uint32(len(t.table) - 1))
	t.link(i)
	return i
}

func (t *templates) link(n templateNumber) {
	e := t.at(n)
	e.used = true
	e.older, e.newer = t.newest, templateNumber{}
	if !t.newest.none() {
		t.at(t.newest).newer = n
	} else {
		t.oldest = n
	}
	t.newest = n
}

func (t *templates) unlink(n templateNumber) {
	e := t.at(n)
	if !e.older.none() {
		t.at(e.older).newer = e.newer
	} else {
		t.oldest = e.newer
	}

	if !e.newer.none() {
		t.at(e.newer).older = e.older
	} else {
		t.newest = e.older
	}
}

// touch marks n as the most recently used template.
func (t *templates) touch(n templateNumber) {
	if t.newest != n {
		t.unlink(n)
		t.link(n)
	}
}

func (t *templates) drop(n templateNumber) {
	e := t.at(n)
	for k := range e.bodies {
		t.bytes -= cap(e.bodies[k])
	}
	t.bytes -= Held(e.set)
	if e.private != nil {
		t.bytes -= privateBytes
	}

	t.unlink(n)
	*e = template{holes: e.holes[:0]}
	t.free = append(t.free, n)
}

// remember stores a copy of body as the newest of template n, which must be the most recently used. It then evicts
// other templates until the table holds at most max bytes.
func (t *templates) remember(n templateNumber, body []byte, clock uint32, max int) {
	e := t.at(n)
	e.newest = (e.newest + 1) % templateDepth
	e.count = min(e.count+1, templateDepth)
	e.clock = clock
	e.bodies[e.newest] = append(grow(e.bodies[e.newest][:0], len(body), &t.bytes), body...)
	t.trim(n, max)
}

// trim evicts the least recently used templates until the table holds at most max bytes or n is the oldest.
func (t *templates) trim(n templateNumber, max int) {
	for t.bytes > max && t.oldest != n {
		t.drop(t.oldest)
	}
}
