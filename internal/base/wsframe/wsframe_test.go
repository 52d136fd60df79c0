package wsframe

import (
	"math"
	"testing"
)

var samples = map[string]struct {
	input  string
	header Header
	n      int
	err    error
}{
	"nothing":               {input: "", err: ErrShort},
	"one byte":              {input: "\x81", err: ErrShort},
	"longest of seven bits": {input: "\x81\x7dx", header: Header{First: 0x81, Length: 125, HasLength: true}, n: 2},
	"masked":                {input: "\x89\x80\x01\x02\x03\x04", header: Header{First: 0x89, Key: 0x01020304, HasLength: true}, n: 6},
	"longer than necessary": {input: "\x02\x7e\x00\x01", header: Header{First: 2, Length: 1, HasLength: true}, n: 4},
	"cut inside the length": {input: "\x82\xff\x00\x00\x00\x00\x00\x00\x01", err: ErrShort},
	"cut inside the key":    {input: "\x82\xfe\x01\x00abc", header: Header{First: 0x82, Length: 256, HasLength: true}, err: ErrShort},
	"largest": {
		input:  "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x00\x00\x00\x07",
		header: Header{First: 0xff, Length: math.MaxUint64, Key: 7, HasLength: true}, n: MaxSize,
	},
}

func TestParseHeader(t *testing.T) {
	for name, c := range samples {
		if h, n, err := ParseHeader([]byte(c.input)); h != c.header || n != c.n || err != c.err {
			t.Errorf("%s: got %+v, %d and %v, want %+v, %d and %v", name, h, n, err, c.header, c.n, c.err)
		}
	}
}

// FuzzParseHeader checks that a header needs exactly the bytes that Size announces.
func FuzzParseHeader(f *testing.F) {
	for _, c := range samples {
		f.Add([]byte(c.input))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		h, n, err := ParseHeader(b)
		if isComplete := len(b) >= 2 && len(b) >= Size(b[1]); isComplete != (err == nil) {
			t.Fatalf("%x: got the error %v, want one only for an incomplete header", b, err)
		}
		if err != nil {
			return
		}
		if alone, size, _ := ParseHeader(b[:n]); alone != h || size != Size(b[1]) {
			t.Errorf("%x: its first %d bytes give %+v of size %d, want %+v of size %d", b, n, alone, size, h, Size(b[1]))
		}
	})
}
