//go:build !slim

package inspectcmd

import (
	"errors"
	"slices"
	"strconv"

	"sheaf/internal/core/split/hold"
	"sheaf/tools/internal/framedesc"
	"sheaf/tools/sheaf/internal/display"
)

// A topicFilter holds the values of --topic. If there are none, it selects everything.
type topicFilter struct {
	texts   []string
	filters []hold.Filter
}

// newTopicFilter accepts every text but the empty one, because one that is no valid filter may still be a topic.
func newTopicFilter(texts []string) (topicFilter, error) {
	t := topicFilter{texts: texts}
	for _, text := range texts {
		if text == "" {
			return t, errors.New(`"": expected a topic or a filter, such as "plant/#"`)
		}
		if filters, err := hold.ParseFilters([]string{text}); err == nil {
			t.filters = append(t.filters, filters...)
		}
	}
	return t, nil
}

// String lists the values.
func (t topicFilter) String() string {
	quoted := make([]string, len(t.texts))
	for i, text := range t.texts {
		quoted[i] = strconv.Quote(text)
	}
	return display.OrList(quoted)
}

// selects also accepts a topic in the form in which it is printed.
func (t topicFilter) selects(topic string) bool {
	if len(t.texts) == 0 {
		return true
	}
	isNamed := slices.Contains(t.texts, topic) || slices.Contains(t.texts, display.Escape(topic))
	matches := func(f hold.Filter) bool { return f.Match([]byte(topic)) }
	return topic != "" && (isNamed || slices.ContainsFunc(t.filters, matches))
}

func (t topicFilter) selectsGroup(g framedesc.Group) bool {
	return len(t.texts) == 0 || slices.ContainsFunc(g.Messages, func(m framedesc.Message) bool { return t.selects(m.Topic) })
}

func (t topicFilter) selectsFrame(f *framedesc.Frame) bool {
	return len(t.texts) == 0 || slices.ContainsFunc(f.Groups, t.selectsGroup)
}
