package lane

import (
	"sheaf/engine/aggregate"
	"sheaf/engine/lane/topics"
)

// kindSums caches the sums of an encoder's topics by message type. A lane can have thousands of topics, and most
// reports need none of them. The zero value is ready. It is not safe for concurrent use.
type kindSums struct {
	frames uint64 // frames dates the sums, which change only with a frame.
	sums   map[aggregate.EventKey]*aggregate.EventStats
}

// WithoutTopics returns a shallow copy of s that has the sums in place of the topics. Each call must pass the same
// counters. The maps of the result must not be modified.
func (k *kindSums) WithoutTopics(s *aggregate.Stats) aggregate.Stats {
	if k.frames != s.Frames {
		k.frames = s.Frames
		k.sums = sumByKind(s)
	}

	brief := *s
	brief.Messages = k.sums
	return brief
}

func sumByKind(s *aggregate.Stats) map[aggregate.EventKey]*aggregate.EventStats {
	sums := map[aggregate.EventKey]*aggregate.EventStats{}
	var previous aggregate.EventKey
	var sum *aggregate.EventStats
	for key, e := range s.Messages {
		kind := aggregate.EventKey{Protocol: key.Protocol, Name: key.Name, Rest: key.Rest || key.Event != ""}
		if kind != previous { // Nearly all topics are of one type, so this saves most look-ups.
			previous = kind
			sum = sums[kind]
		}
		if sum == nil {
			sum = new(aggregate.EventStats)
			sums[kind] = sum
		}
		topics.AddStats(sum, e)
	}
	return sums
}
