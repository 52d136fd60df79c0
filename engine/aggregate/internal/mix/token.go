package mix

import (
	"bytes"

	"sheaf/engine/aggregate/model"
)

// maxToken bounds the bytes that one decision confirms.
const maxToken = 64

// codeToken confirms a whole token with one decision if a source has been reliable at the
// cursor's field. It returns how many bytes of b it has coded, which may be none.
func (m *Model) codeToken(coder *model.Coder, c *cursor, b []byte) int {
	w := &m.window
	// The third byte distinguishes most field names, whatever quotes precede them.
	hint := w.at(c.sources[fromTopic].at + 2)
	if c.ordinal == 0 || classOf[hint] != letter {
		hint = 0
	}
	c.tokenKey = hash(c.field, uint32(hint)<<8|uint32(c.relation)|1<<31)
	for i := range c.sources {
		c.starts[i] = c.sources[i].at
	}
	g, _ := m.gate(c.tokenKey)
	best := g.best()
	if g.runs[best] < reliableToken {
		return 0
	}
	token := w.token(c.starts[best], min(len(b), maxToken))
	if len(token) == 0 ||
		!coder.Bool(&m.tokenBits[best][runClass[g.runs[best]]][bit(hint == 0)], bytes.HasPrefix(b, token)) {
		return 0
	}
	if coder.Reading() {
		copy(b, token)
	}
	m.skipToken(c, b[:len(token)])
	return len(token)
}

// skipToken moves the cursor past a confirmed token and its delimiter.
func (m *Model) skipToken(c *cursor, token []byte) {
	w := &m.window
	n := uint32(len(token))
	for i := range c.sources {
		s := &c.sources[i]
		s.hits <<= n
		if w.holds(s.at, token) {
			s.hits |= 1<<n - 1
		}
		s.at += n
	}
	w.append(token)
	var sum uint32
	var classes class
	recent := c.recent
	last := token[n-1]
	for _, b := range token[:n-1] {
		sum = extendToken(sum, b)
		classes = classes | classOf[b]
		recent = recent<<8 | uint64(b)
	}
	c.token = sum
	c.classes = classes
	c.recent = recent<<8 | uint64(last)
	c.offset = n - 1
	c.diverged = c.sources[fromTopic].hits&1 == 0
	c.followMatch(w)
	// The last byte takes the ordinary path, because it may be a delimiter that starts the next field.
	m.advanceText(c, last, w.at(c.sources[fromTopic].at-1))
}

// learnToken records which sources predicted the token that has just ended.
func (m *Model) learnToken(c *cursor) {
	g, _ := m.gate(c.tokenKey)
	for i := range c.sources {
		s := &c.sources[i]
		g.update(i, s.at-c.starts[i] == c.offset+1 && s.run() >= min(c.offset+1, 32) && (i != fromTopic || !c.diverged))
	}
}

func extendToken(sum uint32, b byte) uint32 { return (sum + uint32(b) + 1) * 0x2c1b3c6d }
