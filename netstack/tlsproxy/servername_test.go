package tlsproxy

import (
	"bytes"
	"testing"
)

const nameExtension = "\x00\x00\x00\x08\x00\x06\x00\x00\x03a.b"

func TestServerName(t *testing.T) {
	const other = "\x00\x17\x00\x02xy"
	hello := helloRecords(other+nameExtension+other, 255)
	for n := range len(hello) + 1 {
		want := ""
		if n >= len(hello)-len(other) {
			want = "a.b"
		}
		if got := ServerName(hello[:n]); got != want {
			t.Errorf("the first %d bytes: got %q, want %q", n, got, want)
		}
	}
	for what, record := range map[string][]byte{
		"no name":              helloRecords(other, 255),
		"another type of name": helloRecords("\x00\x00\x00\x08\x00\x06\x01\x00\x03a.b", 255),
		"application data":     append([]byte{23}, hello[1:]...),
	} {
		if got := ServerName(record); got != "" {
			t.Errorf("%s: got %q", what, got)
		}
	}
}

func FuzzServerName(f *testing.F) {
	f.Add(helloRecords(nameExtension, 255))
	f.Fuzz(func(t *testing.T, record []byte) {
		if name := ServerName(record); !bytes.Contains(record, []byte(name)) {
			t.Errorf("the record does not contain %q", name)
		}
	})
}
