package msglog

import (
	"slices"
	"strings"
)

const (
	// shapeLookahead is how many records may be read to find out which fields the messages of a log have.
	shapeLookahead = 8
	// assumedTopic is the topic of the messages in a log that has none.
	assumedTopic = "data"
)

// A shape ranks records by the fields of a message that they have.
type shape int

const (
	withTime shape = 1 << iota
	withTopicAndPayload

	fullShape = withTime | withTopicAndPayload
)

func (f *fields) shape() (s shape) {
	if f.hasTime() {
		s |= withTime
	}
	if f.has(roleTopic) && f.hasPayload() {
		s |= withTopicAndPayload
	}
	return s
}

// A messageFilter separates the messages of a log from the records that describe the recording. The messages have
// the best shape among the first records. If they have no topic, the filter assumes one.
type messageFilter struct {
	*text
	format format
	ledger *ledger

	ahead   []*fields // ahead has the sampled records that have not been returned yet.
	err     error     // err follows them, and concerns errLine.
	errLine int

	best      shape
	hasTopics bool
}

// newMessageFilter reads the sample.
func newMessageFilter(t *text, f format, l *ledger) *messageFilter {
	m := &messageFilter{text: t, format: f, ledger: l}
	for len(m.ahead) < shapeLookahead && m.best < fullShape {
		record, line, err := m.read()
		if err != nil {
			m.err = err
			m.errLine = line
			break
		}
		m.ahead = append(m.ahead, record)
		m.best = max(m.best, record.shape())
	}
	if first := slices.IndexFunc(m.ahead, func(f *fields) bool { return f.shape() == m.best }); first > 0 {
		for _, f := range m.ahead[:first] {
			l.skip(f)
		}
		m.ahead = m.ahead[first:]
	}
	m.hasTopics = slices.ContainsFunc(m.ahead, func(f *fields) bool { return f.has(roleTopic) })
	return m
}

// read returns the format's next record that has the fields which the user has named, or else the line that its
// error concerns.
func (m *messageFilter) read() (f *fields, line int, err error) {
	for {
		if f, err = m.format.next(); err != nil {
			return nil, m.start, err
		}
		f.line = m.start
		if !m.names.excludes(f) {
			return f, f.line, nil
		}
		m.ledger.skip(f)
	}
}

// take is like read, but begins with the sample.
func (m *messageFilter) take() (f *fields, line int, err error) {
	switch {
	case len(m.ahead) > 0:
		f = m.ahead[0]
		m.ahead = m.ahead[1:]
		return f, f.line, nil
	case m.err != nil:
		return nil, m.errLine, m.err
	}
	return m.read()
}

// next returns the next message and its line. The error is io.EOF at the end.
func (m *messageFilter) next() (*fields, int, error) {
	for {
		f, line, err := m.take()
		switch {
		case err != nil:
			return nil, line, err
		case f.has(roleTopic):
		case !f.hasPayload() && f.shape() < m.best:
			m.ledger.skip(f)
			continue
		case !m.hasTopics, m.names.denies(rolePayload):
			f.lacksTopic = true
			f.set(column{role: roleTopic}, assumedTopic)
		}
		if m.isPayload(f) {
			f.isWhole = true
			f.values[roleEncoding] = value{}
			f.values[roleLength] = value{}
			f.values[rolePayload] = value{text: f.whole, present: true}
		}
		return f, line, nil
	}
}

// needsWhole reports whether the whole text of a record may become its payload.
func (t *text) needsWhole(f *fields) bool { return !f.has(roleTopic) || t.names.denies(rolePayload) }

// isPayload reports whether a whole record is the payload. That is usual for a record without a topic, so there a
// field such as "value" is the payload only if no other content would be lost.
func (m *messageFilter) isPayload(f *fields) bool {
	if m.names.states(rolePayload) || !f.lacksTopic {
		return m.names.denies(rolePayload)
	}
	if f.payloadRole() != rolePayload || strings.EqualFold(f.values[rolePayload].name, "payload") {
		return false
	}
	hasRival := slices.ContainsFunc(f.members, func(v value) bool { return v.role == rolePayload && !f.uses(v) })
	return !f.hasPayload() || f.has(roleNone) || hasRival
}
