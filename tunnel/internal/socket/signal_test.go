package socket

import (
	"bytes"
	"testing"
	"time"
)

func TestEchoEncoding(t *testing.T) {
	const longest = 8 * time.Hour * 17 / 16
	for delay, want := range map[time.Duration]string{0: "\x00\x00", 1: "\x00\x01", echoUnit + 1: "\x00\x02", longest: "\xef\x10"} {
		b := AppendEcho(nil, EchoRequest, Echo{EchoToken([]byte("abcd")), delay})
		if e, ok := ParseEchoRequest(b); string(b) != "\x22abcd"+want || !ok || e.Delay < delay || e.Delay >= delay+echoUnit {
			t.Errorf("%v is encoded as %x and parsed as %v", delay, b, e)
		}
	}
}

func FuzzEchoRequest(f *testing.F) {
	f.Add([]byte("\x22abcd\xff\xff"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if e, ok := ParseEchoRequest(b); ok && !bytes.Equal(AppendEcho(nil, EchoRequest, e), b) {
			t.Errorf("%x does not survive a round trip", b)
		}
	})
}
