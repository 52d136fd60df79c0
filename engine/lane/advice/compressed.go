package advice

import (
	"bytes"
	"fmt"
	"slices"
	"time"
	"unicode"

	"sheaf/engine/status"
	"sheaf/parsers"
	"sheaf/tunnel"
)

const (
	// CompressionSetting names the advice to turn off the hosts' own compression.
	CompressionSetting = "compression"
	// minBodies keeps a few downloads, and chance matches, from becoming advice.
	minBodies = 20
	// The bodies are worth a mention from this share of the link's bytes on. If they exceed the link's
	// bytes by maxBodyShare, they repeat each other and cost little.
	minBodyShare = 0.25
	maxBodyShare = 2
	// maxBodyOffset is how far into a span a body is looked for. Unknown protocols have headers, such as HTTP's.
	maxBodyOffset = 1024
	// In an unknown protocol, a body ends where minText bytes of text begin a span, as in the next request of HTTP.
	// It also ends after maxBodyLength bytes, so that a chance match does not claim the rest of a binary stream.
	minText       = 16
	maxBodyLength = 64 << 10
	// The advice ends after calmGaps times the mean gap between two bodies, but not before [status.Recent].
	calmGaps = 3
)

// formats has the first bytes of compressed data (RFC 1952 section 2.3.1, and RFC 8878 section 3.1.1).
var formats = [...]struct {
	name  string
	magic []byte
}{
	{"gzip", []byte{0x1f, 0x8b, 0x08}},
	{"zstd", []byte{0x28, 0xb5, 0x2f, 0xfd}},
}

// compressedBodies describes the messages of one frame that their senders have compressed.
type compressedBodies struct {
	count, bytes int
	// format and port are those of the last body.
	format string
	port   uint16
	open   openBody
}

// An openBody is the last body, which the next bytes of its flow may continue. The zero value is none.
type openBody struct {
	flow   parsers.FlowKey
	length int
}

// add looks at a span, whose bytes are borrowed for the call.
func (c *compressedBodies) add(flow *parsers.FlowKey, s *parsers.Span, b []byte) {
	if s.Encrypted {
		return
	}
	start := b[:min(len(b), maxBodyOffset)]
	for _, f := range formats {
		if i := bytes.Index(start, f.magic); i >= 0 {
			c.count++
			c.bytes += len(b) - i
			c.format = f.name
			c.port = min(flow.SrcPort, flow.DstPort)
			c.open = openBody{*flow, len(b) - i}
			return
		}
	}

	switch {
	case c.open.flow != *flow:
	case s.At > 0 && s.Protocol != parsers.Opaque:
		c.bytes += len(b)
	case s.Protocol == parsers.Opaque && c.open.length < maxBodyLength && !beginsWithText(b):
		c.bytes += len(b)
		c.open.length += len(b)
	default:
		c.open = openBody{}
	}
}

func beginsWithText(b []byte) bool {
	return len(b) >= minText && !slices.ContainsFunc(b[:minText], func(c byte) bool { return c > unicode.MaxASCII })
}

// Next returns the empty description of the frame that follows f in its direction.
func (f *Frame) Next() Frame { return Frame{compressed: compressedBodies{open: f.compressed.open}} }

// compression sums up the compressed bodies of all frames.
type compression struct {
	bodies, bytes int64
	// These describe the last body.
	format   string
	port     uint16
	sentHere bool
	at       time.Duration
}

func (c *compression) add(now time.Duration, d tunnel.Direction, b *compressedBodies) {
	c.bytes += int64(b.bytes)
	if b.count == 0 {
		return
	}
	c.bodies += int64(b.count)
	c.format = b.format
	c.port = b.port
	c.sentHere = d == tunnel.Sent
	c.at = now
}

// compressionAdvice returns the advice for the traffic between two readings, if there is any. The gateway does not
// unpack the bodies, so it has no estimate.
func compressionAdvice(from, to reading) []status.Advice {
	c := &to.compression
	bodies := c.bodies - from.compression.bodies
	link := to.link - from.link
	share := float64(c.bytes-from.compression.bytes) / float64(link)
	if bodies < minBodies || share < minBodyShare || share > maxBodyShare {
		return nil
	}
	meanGap := (c.at - from.at) / time.Duration(bodies)
	if to.at-c.at >= max(calmGaps*meanGap, status.Recent) {
		return nil
	}

	where := "peer"
	if c.sentHere {
		where = "here"
	}
	return []status.Advice{{
		Setting: CompressionSetting, Where: where, BytesLink: link, Period: to.at - from.at,
		Text: fmt.Sprintf("%d messages were already compressed, the last with %s on port %d. "+
			"That hides what they have in common, so sheaf saves little on them. "+
			"Turn the compression off in the program that sends them. See docs/lower-the-bill.md.",
			bodies, c.format, c.port),
	}}
}
