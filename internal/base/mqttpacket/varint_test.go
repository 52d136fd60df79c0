package mqttpacket

import (
	"encoding/binary"
	"testing"
)

func TestParseVarint(t *testing.T) {
	for name, c := range map[string]struct {
		input    string
		value, n int
		err      error
	}{
		"nothing":                  {input: "", err: ErrShortVarint},
		"largest of one byte":      {input: "\x7f\xff", value: 127, n: 1},
		"smallest of two bytes":    {input: "\x80\x01", value: 128, n: 2},
		"longer than necessary":    {input: "\x80\x00", value: 0, n: 2},
		"cut before the last byte": {input: "\xff\xff\xff", err: ErrShortVarint},
		"largest":                  {input: "\xff\xff\xff\x7f", value: 268_435_455, n: 4},
		"announces a fifth byte":   {input: "\xff\xff\xff\x80", err: ErrLongVarint},
		"five bytes":               {input: "\x80\x80\x80\x80\x01", err: ErrLongVarint},
	} {
		value, n, err := ParseVarint([]byte(c.input))
		if value != c.value || n != c.n || err != c.err {
			t.Errorf("%s: got %d in %d bytes, %v; want %d in %d bytes, %v", name, value, n, err, c.value, c.n, c.err)
		}
	}
}

// Within MaxVarintSize bytes, the encoding is that of package binary.
func FuzzParseVarint(f *testing.F) {
	f.Add([]byte("\xff\xff\xff\x7f"))
	f.Add([]byte("\x80\x80\x80\x80\x01"))
	f.Fuzz(func(t *testing.T, b []byte) {
		value, n, err := ParseVarint(b)
		want, size := binary.Uvarint(b[:min(len(b), MaxVarintSize)])
		if uint64(value) != want || n != size || (err == nil) != (size > 0) {
			t.Errorf("got %d in %d bytes, %v; want %d in %d bytes", value, n, err, want, size)
		}
	})
}
