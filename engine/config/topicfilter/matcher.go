package topicfilter

import "bytes"

// A Matcher reports whether a filter selects a topic as one protocol's scanner reports it.
type Matcher func(f *Filter, topic []byte) bool

// MatchIn reports whether the filter selects a topic of the protocol with the given name, as it would for urgent.
func (f *Filter) MatchIn(protocol string, topic []byte) bool { return MatcherOf(protocol)(f, topic) }

// MatcherOf returns the Matcher of the protocol with the given name.
func MatcherOf(protocol string) Matcher {
	if match, ok := matchers[protocol]; ok {
		return match
	}
	return (*Filter).Match
}

// matchers lists the protocols whose topics or wildcards differ from those of [Filter.Match].
var matchers = map[string]Matcher{
	"amqp":   matchPath,
	"amqp10": matchAddress,
	"stomp":  matchDestination,
	"redis":  matchPattern,
	"zmtp":   matchPrefix,
}

// matchPath also tries what follows each slash. The name that publishers choose comes after an exchange in AMQP's
// "amq.topic/alarm.fire", and after a broker's own prefix in STOMP's "/topic/alarm.fire". An exchange without a routing
// key stands for itself.
func matchPath(f *Filter, topic []byte) bool {
	if name, hasNoKey := bytes.CutSuffix(topic, []byte("/")); hasNoKey && f.Match(name) {
		return true
	}
	for more := true; more; _, topic, more = bytes.Cut(topic, []byte("/")) {
		if f.Match(topic) {
			return true
		}
	}
	return false
}

// matchPattern also reads the filter as Redis's PSUBSCRIBE would.
func matchPattern(f *Filter, topic []byte) bool { return f.Match(topic) || matchGlob(f.text, topic) }

// matchPrefix also reads the filter as a subscription of ZeroMQ, which selects the topics that begin with it.
func matchPrefix(f *Filter, topic []byte) bool {
	return f.Match(topic) || (len(topic) >= len(f.text) && string(topic[:len(f.text)]) == f.text)
}
