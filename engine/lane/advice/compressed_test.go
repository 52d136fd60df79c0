package advice

import (
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/status"
	"sheaf/parsers"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

const (
	gzipMagic = "\x1f\x8b\x08"
	chunked   = "POST /write HTTP/1.1\r\nContent-Encoding: gzip\r\nTransfer-Encoding: chunked\r\n\r\n12c\r\n"
)

var filler = strings.Repeat("\x9c", 300)

// post sends count messages in an unknown protocol, one a second. Each of a message's parts has a frame of its own.
func (s *site) post(count int, parts ...string) {
	seg := parsers.Segment{Key: parsers.FlowKey{Version: 4, Proto: ip.TCP, SrcPort: 40000, DstPort: 8086}}
	seg.Packet = make([]byte, 40)
	var f Frame
	for range count {
		s.now += time.Second
		for _, part := range parts {
			s.rules.Add(&f, &seg, []byte(part), []parsers.Span{parsers.OpaqueSpan(len(part))}, false)
			s.frame(tunnel.Received, f)
			s.bytes += uint64(len(part))
			f = f.Next()
		}
	}
}

func TestCompressedMessagesAreNamed(t *testing.T) {
	for name, c := range map[string]struct {
		parts []string
		want  string
	}{
		"gzip in HTTP":      {[]string{chunked + gzipMagic + filler}, "gzip on port 8086"},
		"in several frames": {[]string{chunked + gzipMagic, filler}, "gzip on port 8086"},
		"zstd":              {[]string{"\x28\xb5\x2f\xfd" + filler}, "zstd on port 8086"},
		"uncompressed":      {[]string{chunked + filler}, ""},
		"a small part":      {[]string{filler + gzipMagic + "x"}, ""},
		"before plain ones": {[]string{chunked + gzipMagic + "x", chunked + filler, filler, filler}, ""},
		"by chance":         {append([]string{gzipMagic}, slices.Repeat([]string{filler}, 5*maxBodyLength/len(filler))...), ""},
		"too far inside":    {[]string{strings.Repeat("x", maxBodyOffset) + gzipMagic + filler + filler}, ""},
	} {
		s := newSite(true)
		s.post(minBodies, c.parts...)

		var got string
		for _, a := range s.Advice(s.now) {
			got += a.Text
		}
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestAdviceOnCompressionNeedsEvidence(t *testing.T) {
	s := newSite(true)
	s.post(minBodies-1, gzipMagic+filler+filler)
	s.advises(t, "after too few messages")
	s.post(1, gzipMagic+filler+filler)
	s.advises(t, "after enough messages", "compression peer")

	cost := s.bytes
	s.bytes /= 3
	s.advises(t, "if the messages repeat each other")
	s.bytes = cost

	s.now += status.Recent - 1
	s.advises(t, "just before the end", "compression peer")
	s.now++
	s.advises(t, "after the compression was turned off")
}
