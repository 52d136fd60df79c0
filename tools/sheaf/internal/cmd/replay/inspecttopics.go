//go:build !slim

package replay

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"sheaf/engine/config/topicfilter"
	"sheaf/parsers"
	"sheaf/tools/internal/framedesc"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/base/display"
)

// A topicFilter holds the values of --topic. If there are none, it selects everything.
type topicFilter struct {
	texts   []string
	filters []topicfilter.Filter
}

// newTopicFilter accepts every text but the empty one, because one that is no valid filter may still be a topic.
func newTopicFilter(texts []string) (topicFilter, error) {
	t := topicFilter{texts: texts}
	for _, text := range texts {
		if text == "" {
			return t, errors.New(`"": expected a topic or a filter, such as "plant/#"`)
		}
		if filters, err := topicfilter.Parse([]string{text}); err == nil {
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

func (t topicFilter) isSet() bool { return len(t.texts) > 0 }

// selects matches a message as the key urgent does. It also accepts a topic in the forms in which it is printed.
func (t topicFilter) selects(m framedesc.Message) bool {
	topic := m.RawTopic
	switch {
	case !t.isSet():
		return true
	case topic == "":
		return false
	case t.matches(m.Protocol, topic), m.OtherTopic != "" && t.matches(m.Protocol, m.OtherTopic):
		return true
	}
	// Replay counts a long topic under its first bytes.
	return t.names(topic) || (len(topic) > parsers.MaxKeyEvent && t.names(topic[:parsers.MaxKeyEvent]))
}

func (t topicFilter) matches(protocol, topic string) bool {
	return slices.ContainsFunc(t.filters, func(f topicfilter.Filter) bool { return f.MatchIn(protocol, []byte(topic)) })
}

// names reports whether one of the values is the topic, which may have been escaped and shortened.
func (t topicFilter) names(topic string) bool {
	printed := display.Escape(replay.EventText(topic))
	return slices.ContainsFunc(t.texts, func(text string) bool {
		return text == topic || abbreviates(display.Escape(text), printed)
	})
}

// abbreviates reports whether short equals whole, or has an ellipsis in place of one part of it.
func abbreviates(short, whole string) bool {
	const ellipsis = "…"
	for i := range short {
		tail, isCut := strings.CutPrefix(short[i:], ellipsis)
		if isCut && strings.HasPrefix(whole, short[:i]) && strings.HasSuffix(whole[i:], tail) {
			return true
		}
	}
	return short == whole
}

// narrow returns a copy of a frame that has only the selected groups. Its costs still add up.
func (t topicFilter) narrow(f framedesc.Frame) *framedesc.Frame {
	selected := []framedesc.Group{}
	hundredths := 0.0
	for _, g := range f.Groups {
		if t.selectsGroup(g) {
			selected = append(selected, g)
		} else {
			hundredths += math.Round(100 * g.Cost)
		}
	}
	f.Groups = selected
	f.Overhead.OtherGroups = hundredths / 100
	return &f
}

func (t topicFilter) selectsGroup(g framedesc.Group) bool {
	return !t.isSet() || slices.ContainsFunc(g.Messages, t.selects)
}

func (t topicFilter) selectsFrame(f *framedesc.Frame) bool {
	return !t.isSet() || slices.ContainsFunc(f.Groups, t.selectsGroup)
}
