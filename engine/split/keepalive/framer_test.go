package keepalive

import "testing"

func TestLongestLengthIsFollowed(t *testing.T) {
	for header, want := range map[string]bool{"\x30\xff\xff\xff\x7f": true, "\x30\xff\xff\xff\xff\x01": false} {
		var f framer
		if _, ok := f.advance([]byte(header)); ok != want || ok && f.packets.Remaining() != 1<<28-1 {
			t.Errorf("%x is followed: %v, with %d bytes to come", header, ok, f.packets.Remaining())
		}
	}
}
