package mqttpacket

import (
	"encoding/binary"
	"testing"
)

func TestParse(t *testing.T) {
	for name, c := range map[string]struct {
		input    string
		value, n int
		err      error
	}{
		"nothing":                  {input: "", err: ErrShort},
		"largest of one byte":      {input: "\x7f\xff", value: 127, n: 1},
		"smallest of two bytes":    {input: "\x80\x01", value: 128, n: 2},
		"longer than necessary":    {input: "\x80\x00", value: 0, n: 2},
		"cut before the last byte": {input: "\xff\xff\xff", err: ErrShort},
		"largest":                  {input: "\xff\xff\xff\x7f", value: 268_435_455, n: 4},
		"announces a fifth byte":   {input: "\xff\xff\xff\x80", err: ErrTooLong},
		"five bytes":               {input: "\x80\x80\x80\x80\x01", err: ErrTooLong},
	} {
		value, n, err := Parse([]byte(c.input))
		if value != c.value || n != c.n || err != c.err {
			t.Errorf("%s: got %d in %d bytes, %v; want %d in %d bytes, %v", name, value, n, err, c.value, c.n, c.err)
		}
	}
}

// Within MaxSize bytes, the encoding is that of package binary.
func FuzzParse(f *testing.F) {
	f.Add([]byte("\xff\xff\xff\x7f"))
	f.Add([]byte("\x80\x80\x80\x80\x01"))
	f.Fuzz(func(t *testing.T, b []byte) {
		value, n, err := Parse(b)
		want, size := binary.Uvarint(b[:min(len(b), MaxSize)])
		if uint64(value) != want || n != size || (err == nil) != (size > 0) {
			t.Errorf("got %d in %d bytes, %v; want %d in %d bytes", value, n, err, want, size)
		}
	})
}
