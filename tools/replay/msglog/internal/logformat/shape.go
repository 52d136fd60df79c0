package logformat

import (
	"fmt"
	"slices"
	"strings"
)

const (
	// shapeSample is how many records may be read to find out which fields the messages of a log have.
	shapeSample = 8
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

	ahead   []*fields // ahead has the sampled records that have not been returned yet.
	err     error     // err follows them, and concerns errLine.
	errLine int

	best       shape
	hasTopics  bool
	hasSkipped bool
}

// newMessageFilter reads the sample.
func newMessageFilter(t *text, f format) *messageFilter {
	m := &messageFilter{text: t, format: f}
	for len(m.ahead) < shapeSample && m.best < fullShape {
		record, line, err := m.read()
		if err != nil {
			m.err, m.errLine = err, line
			break
		}
		m.ahead = append(m.ahead, record)
		m.best = max(m.best, record.shape())
	}
	if first := slices.IndexFunc(m.ahead, func(f *fields) bool { return f.shape() == m.best }); first > 0 {
		m.noteSkipped(m.ahead[0])
		m.ahead = m.ahead[first:]
	}
	m.hasTopics = slices.ContainsFunc(m.ahead, func(f *fields) bool { return f.has(roleTopic) })
	return m
}

// read returns the format's next record, or else the line that its error concerns.
func (m *messageFilter) read() (f *fields, line int, err error) {
	if f, err = m.format.next(); err == nil {
		f.line = m.start
	}
	return f, m.start, err
}

// take is like read, but begins with the sample.
func (m *messageFilter) take() (f *fields, line int, err error) {
	switch {
	case len(m.ahead) > 0:
		f, m.ahead = m.ahead[0], m.ahead[1:]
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
			m.noteSkipped(f)
			continue
		case !m.hasTopics:
			m.assumeTopic(f)
		}
		return f, line, nil
	}
}

func (m *messageFilter) noteSkipped(f *fields) {
	if !m.hasSkipped {
		m.notes.add(fmt.Sprintf("records that are not messages were skipped, the first in line %d", f.line))
	}
	m.hasSkipped = true
}

// assumeTopic completes a record without a topic. Such a record is usually the payload itself, so a field such as
// "value" is the payload only if no unknown field stands beside it.
func (m *messageFilter) assumeTopic(f *fields) {
	m.notes.add(fmt.Sprintf("the log has no topics, so all messages were given the topic %q", assumedTopic))
	f.set(column{role: roleTopic}, assumedTopic)
	namesPayload := f.has(roleBase64) || f.has(roleHex) || strings.EqualFold(f.values[rolePayload].name, "payload")
	if namesPayload || f.hasPayload() && !f.has(roleNone) {
		return
	}
	m.notes.add(`each whole record was read as a payload; to use one field only, name it "payload"`)
	f.values[roleEncoding], f.values[roleLength] = value{}, value{}
	f.values[rolePayload] = value{text: f.whole, present: true}
}
