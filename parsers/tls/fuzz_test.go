package tls

import (
	"testing"

	"sheaf/parsers/parsertest"
)

// FuzzScanner scans arbitrary bytes in segments of arbitrary lengths. A length of zero simulates a loss, and a
// segment of odd length is also rescanned.
func FuzzScanner(f *testing.F) {
	for _, r := range records {
		if len(r.bytes) < 1000 {
			f.Add(cat(r.bytes, data(20)), []byte{3, 0, 9, 1, 200})
			f.Add(cat(clientHello, r.bytes), []byte{10, 1, 53, 2})
		}
	}
	f.Fuzz(func(t *testing.T, b, lengths []byte) {
		s := NewScanner(testID)
		suite.FuzzScan(t, s, b, lengths, func() int { return int(s.have) }, headerSize)
		if c := Probe(b); c > 2 {
			t.Fatalf("confidence %d", c)
		}
	})
}

// FuzzSplit checks that a stream which scans as whole records gives the same records when it is split.
func FuzzSplit(f *testing.F) {
	for _, r := range records {
		if len(r.bytes) < 1000 {
			f.Add(cat(r.bytes, change, r.bytes), uint16(3))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte, at uint16) {
		suite.FuzzSplit(t, newScanner, atBoundary, b, at)
	})
}

// FuzzParse checks that Parse and the scanner agree.
func FuzzParse(f *testing.F) {
	for _, r := range records {
		if len(r.bytes) < 1000 {
			f.Add(r.bytes)
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		_, bad := parseHeader(b)
		if bad == short && len(b) >= headerSize {
			t.Fatalf("%d bytes are not enough", len(b))
		}
		r, n, err := Parse(b)
		if err != nil {
			parsertest.Typed(t, err)
			return
		}
		if bad != ok || n != r.Length || n > len(b) || len(r.Fragment(b)) != n-headerSize {
			t.Fatalf("parsing takes %d bytes for the record %+v, want no fault, and the record's length within the input", n, r)
		}
		s := NewScanner(testID)
		if spans := s.Scan(nil, b[:n]); len(spans) != 1 || Name(spans[0].Name) != r.Name || s.state != boundary {
			t.Fatalf("spans:\n%s", showSpans(spans))
		}
	})
}
