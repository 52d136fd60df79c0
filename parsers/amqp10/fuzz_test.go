package amqp10

import (
	"testing"

	"sheaf/parsers/parsertest"
)

// FuzzScanner scans arbitrary bytes in segments of arbitrary lengths. A length of zero simulates a loss, and a
// segment of odd length is also rescanned.
func FuzzScanner(f *testing.F) {
	for _, m := range frames {
		f.Add(cat(m.bytes, transfer(1, 2, 3, "tag", "body")), []byte{3, 0, 9, 1, 200})
		f.Add(cat(attach(1, 2, no, "", "queue"), m.bytes), []byte{40, 1, 2})
	}
	f.Fuzz(func(t *testing.T, b, lengths []byte) {
		suite.FuzzScan(t, newScanner(), b, lengths, nil, 0)
	})
}

// FuzzSplit checks that a stream which scans as whole messages gives the same messages when it is split.
func FuzzSplit(f *testing.F) {
	for _, m := range frames {
		f.Add(cat(m.bytes, m.bytes), uint16(3))
		f.Add(cat(transfer(1, 2, 3, "tag", "body"), m.bytes), uint16(30))
	}
	f.Fuzz(func(t *testing.T, b []byte, at uint16) {
		suite.FuzzSplitKeys(t, newScanner, atBoundary, b, at)
	})
}

// FuzzParse checks that Parse and the scanner agree on lengths and that fields lie within their frame.
func FuzzParse(f *testing.F) {
	for _, m := range frames {
		f.Add(m.bytes)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var hdr header
		bad := parseHeader(b, &hdr)
		if bad == short && len(b) >= maxHeader {
			t.Fatalf("%d bytes are not enough", len(b))
		}
		if bad == short && hdr.size > 0 && len(b) >= hdr.size {
			t.Fatal("a whole frame is not enough")
		}
		frame, n, err := Parse(b)
		if err != nil {
			parsertest.Typed(t, err)
			return
		}
		if bad != ok || n != hdr.size || n != frame.Length || n > len(b) {
			t.Fatalf("n %d, header %d, frame %+v", n, hdr.size, frame)
		}
		for _, field := range frame.Fields {
			if field.Off < frameHeaderLen || field.Len < 0 || field.Off+field.Len > n {
				t.Fatalf("field %+v of %d bytes", field, n)
			}
		}
		if spans := NewScanner(testID).Scan(nil, b[:n]); len(spans) != 1 {
			t.Fatalf("spans:\n%s", showSpans(spans))
		}
	})
}
