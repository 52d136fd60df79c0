package aggregate

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// Config says how a lane merges. The zero value of every field is its default,
// and a negative duration or level turns the thing off.
type Config struct {
	// Window is how long a segment may wait for others like it. Default 5 ms. On the
	// captures of testdata frames and their carrier take 31 % more bytes with 2 ms,
	// 10 % less with 10 and 16 % less with 20; segments wait 3.0 ms in the mean with
	// 2 ms, 3.7 with the default, 4.4 and 5.9. These and the numbers below are
	// without the encrypted and the bulk capture, in which little is alike.
	// More than 25 ms of it is used only while further bursts of messages are expected.
	Window time.Duration
	// Quiet ends the wait of a burst in which nothing came for so long.
	// Default 1 ms. Without it all copies of a burst go one by one, in 3.6 times the
	// bytes; 2.5 ms saves 1 % of them.
	Quiet time.Duration
	// AckWait is how long a segment that only acknowledges may wait to ride
	// with others, where its flow keeps a steady interval of ten times as much. That of
	// another flow waits a quarter of it, unless the flow is busy. Default 100 ms, which
	// with a host's own delay is below the least retransmission timeout, 200 ms.
	AckWait time.Duration
	// PingWait is how long a protocol's keepalive may wait for company: a twentieth of the
	// time for which its flow was silent at most, and never more than 3 s; more than 100 ms only
	// where another is expected. What acknowledges it waits up to twice as long. Default 100 ms.
	PingWait time.Duration
	// Metered says that bytes count for more than time: a message waits for its Window
	// also where no company came for those before it, and any interval counts as steady.
	Metered bool
	// UrgentInterval is the least time between two frames that are written because
	// a segment must not wait: the first of a burst of connects goes at once, the
	// others share frames. As the burst goes on it doubles, up to half of
	// Window. Default 1 ms; no key of a gateway's configuration sets it.
	UrgentInterval time.Duration
	// MaxIdle is after how long without a segment a context gives way to a new
	// one. Default 30 minutes.
	MaxIdle time.Duration
	// Similarity says what makes messages comparable. Default all of it.
	Similarity Similarity
	// Compression is the zstd level for literals, 1 to 22. Default 3. Where it is off,
	// bytes that are like nothing before go as they are, under no model either.
	Compression int
	// Isolation says whose payloads are never compared. Default nobody's.
	Isolation Isolation
	// Pad makes frames a multiple of so many bytes long (wire.CheckPad). Default none.
	Pad int
	// Limits are those negotiated for the lane. Default wire.DefaultLimits.
	Limits wire.Limits
	// SendHistory bounds the history of what this end sends, in bytes. Default Limits.History.
	SendHistory int
	// Registry names the protocols. Required by a Merger.
	Registry *parsers.Registry
	// TLS has the connections whose records are opened; nil opens none. Both ends of a
	// lane have one or neither has. It belongs to the lane, and outlives its epochs.
	TLS *seal.Table
	// Pool shares zstd coders with other lanes. If it is nil, the lane keeps its own.
	Pool *Pool
}

// Similarity is the set of criteria by which messages are judged to be alike.
type Similarity = codec.Similarity

// The criteria; see package codec.
const (
	ByEvent   = codec.ByEvent
	ByName    = codec.ByName
	ByLength  = codec.ByLength
	ByContent = codec.ByContent
	ByNothing = codec.ByNothing
	ByAll     = codec.ByAll
)

// ParseSimilarity parses a list of event, name, length and content, or the one word none.
// A nil list is the default; an empty one has no criterion, and is none.
func ParseSimilarity(list []string) (Similarity, error) {
	if list != nil && len(list) == 0 {
		return ByNothing, nil
	}
	criteria := map[string]Similarity{
		"event": ByEvent, "name": ByName, "length": ByLength, "content": ByContent, "none": ByNothing,
	}
	var s Similarity
	for _, word := range list {
		c, ok := criteria[strings.TrimSpace(word)]
		if !ok {
			return 0, fmt.Errorf("%q: expected a list of event, name, length and content, or none", word)
		}
		s |= c
	}
	if s&ByNothing != 0 && s != ByNothing {
		return 0, errors.New("none cannot be combined with other values")
	}
	return s, nil
}

// private tells whether templates need models of their own: the shared one compresses,
// and compares the content of each message with that of all.
func (c *Config) private() bool {
	return c.Isolation.on() || c.Compression < 0 || c.Similarity&(ByContent|ByNothing) != ByContent
}

// Defaults returns what the zero Config means.
func Defaults() Config { return Config{}.withDefaults() }

func (c Config) withDefaults() Config {
	for _, d := range [...]struct {
		field *time.Duration
		def   time.Duration
	}{
		{&c.Window, 5 * time.Millisecond},
		{&c.Quiet, time.Millisecond},
		{&c.AckWait, 100 * time.Millisecond},
		{&c.PingWait, 100 * time.Millisecond},
		{&c.UrgentInterval, time.Millisecond},
		{&c.MaxIdle, 30 * time.Minute},
	} {
		if *d.field == 0 {
			*d.field = d.def
		}
		*d.field = max(*d.field, 0)
	}
	if c.Similarity == 0 {
		c.Similarity = ByAll
	}
	if c.Compression == 0 {
		c.Compression = 3
	}
	c.Compression = min(c.Compression, int(wire.MaxCoding))
	if c.Limits == (wire.Limits{}) {
		c.Limits = wire.DefaultLimits
	}
	return c
}
