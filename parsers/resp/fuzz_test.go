package resp

import (
	"testing"

	"sheaf/parsers/parsertest"
)

// FuzzScanner scans arbitrary bytes in arbitrary segments, with losses and retransmissions.
func FuzzScanner(f *testing.F) {
	for _, m := range messages {
		f.Add([]byte(m.text+arrayOf("message", "a:b", "body")), []byte{3, 0, 9, 1, 200})
		f.Add([]byte("+OK\r\n"+m.text), []byte{40, 1, 2})
	}
	f.Fuzz(func(t *testing.T, b, lengths []byte) {
		s := NewScanner(testID)
		suite.FuzzScan(t, s, string(b), lengths, func() int { return len(s.carry) }, maxHeader)
	})
}

// FuzzSplit checks that a stream which scans as whole messages gives the same messages when it is split.
func FuzzSplit(f *testing.F) {
	for _, m := range messages {
		f.Add(m.text+m.text, uint16(3))
		f.Add("+OK\r\n"+m.text+m.text, uint16(60))
	}
	f.Fuzz(func(t *testing.T, b string, at uint16) {
		suite.FuzzSplit(t, newScanner, atBoundary, b, at)
	})
}

// FuzzParse checks that Parse and the scanner agree on lengths and that fields lie within their message.
func FuzzParse(f *testing.F) {
	for _, m := range messages {
		f.Add([]byte(m.text))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, from := range []side{unknown, client, server} {
			var hdr header
			if bad := parseHeader(b, from, &hdr); bad == short && len(b) >= maxHeader {
				t.Fatalf("%d bytes are not enough", len(b))
			} else if bad == ok && (hdr.topic+min(hdr.topicLen, 256) > len(b) || hdr.hole.off+int(hdr.hole.len) > len(b)) {
				t.Fatalf("header %+v of %d bytes", hdr, len(b))
			}
		}
		m, n, err := Parse(b)
		if err != nil {
			parsertest.Typed(t, err)
			return
		}
		if n != m.Length || n > len(b) {
			t.Fatalf("n %d, message %+v", n, m)
		}
		for _, field := range m.Fields {
			if field.Off < 0 || field.Len < 0 || field.Off+field.Len > n {
				t.Fatalf("field %+v of %d bytes", field, n)
			}
		}
		if spans := NewScanner(testID).Scan(nil, b[:n]); len(spans) != 1 {
			t.Fatalf("spans:\n%s", showSpans(spans, string(b[:n])))
		}
	})
}
