package topicfilter

import (
	"slices"
	"strings"
	"testing"
)

func TestFilters(t *testing.T) {
	for text, topics := range map[string][2]string{ // The first topics match, and the others do not.
		"alarm/#":       {"alarm alarm/ alarm/a/b.c", "alarms a/alarm"},
		"a/+/c":         {"a/b/c a//c a/b.x/c", "a/c a/b/c/d"},
		"#":             {"a a/b a.b", ""},
		"alarm":         {"alarm", "alarm/a alarm.a alar"},
		"alarm.>":       {"alarm.a alarm.a.b", "alarm alarms.a"},
		"a.*.c":         {"a.b.c", "a.c a.b.b.c"},
		"spBv1.0/+/#":   {"spBv1.0/g/NDEATH/n", "spBv1/0"},
		"a.#.c.#.d":     {"a.c.d a.c.c.x.d.d", "a.d a.c.d.e"},
		"*a*b":          {"ab x.a/b.b", "ba aba"},
		"a/b.*":         {"a/b.* a/b.c", "a/b b.c"},
		"a/b.x>":        {"a/b.x>", "a/b.xy"},
		"sensor.temp.#": {"sensor.temp sensor.temp.a.b", "sensor"},
	} {
		f, err := parseFilter(text)
		if err != nil {
			t.Fatalf("parsing the filter %q: %v", text, err)
		}
		for i, list := range topics {
			for topic := range strings.FieldsSeq(list) {
				if f.Match([]byte(topic)) != (i == 0) {
					t.Errorf("%s and %s", text, topic)
				}
			}
		}
	}
	for text, want := range map[string]string{
		"": "expected a topic", "a/#/b": "last level", "alarm#": "whole level", "alarm/*": "uses +", "a.>.b": "last level",
		"al*.>": "whole level", "a/*/b.*": "uses +",
	} {
		if _, err := Parse([]string{text}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("parsing the filter %q gives %v, want an error with %q", text, err, want)
		}
	}
}

func TestFiltersAsPeopleListThem(t *testing.T) {
	topics := []string{"alarm/fire", "alarm/smoke", "living room/alarm", "a,b", "plant/t"}
	for text, want := range map[string][]string{
		"alarm/fire, alarm/smoke": {"alarm/fire", "alarm/smoke"},
		"alarm/fire;alarm/smoke,": {"alarm/fire", "alarm/smoke"},
		"alarm/fire alarm/smoke":  {"alarm/fire", "alarm/smoke"},
		" alarm/fire\t":           {"alarm/fire"},
		"alarm/#, living room/+":  {"alarm/fire", "alarm/smoke", "living room/alarm"},
		"alarm/# a,b":             {"alarm/fire", "alarm/smoke"},
		"a,b":                     {"a,b"},
		"alarm/ #":                nil,
		"alarm/fire, alarm#":      nil,
	} {
		filters, err := Parse([]string{text})
		got := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
			return !slices.ContainsFunc(filters, func(f Filter) bool { return f.Match([]byte(topic)) })
		})
		if !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%q selects %q: %v", text, got, err)
		}
	}
}

func TestMatchersDoNotAllocate(t *testing.T) {
	filter, _ := parseFilter("alarm.>")
	topic := []byte(`/topic/a\c\cb%2Fc%zz, /queue/d`)
	for protocol, match := range matchers {
		if n := testing.AllocsPerRun(10, func() { match(&filter, topic) }); n > 0 {
			t.Errorf("%s: %v allocations", protocol, n)
		}
	}
}

func FuzzFilter(f *testing.F) {
	f.Add("a.#.*.#.c", "a.b.c.c")
	f.Add("/topic/a*?", "/topic/abc")
	f.Add("a.>", `/topic/a\c\cb%2F, a%2\`)
	f.Fuzz(func(t *testing.T, text, topic string) {
		filters, _ := Parse([]string{text})
		for i := range filters {
			filter := &filters[i]
			for protocol, match := range matchers {
				if !match(filter, []byte(topic)) && filter.Match([]byte(topic)) {
					t.Errorf("%q selects %q, except in %s", filter.text, topic, protocol)
				}
			}
			if matchPath(filter, []byte(topic)) && !matchDestination(filter, []byte(topic)) {
				t.Errorf("%q does not select %q as it was sent", filter.text, topic)
			}
			if !filter.Match([]byte(filter.text)) {
				t.Errorf("%q does not select its own text", filter.text)
			}
		}
	})
}
