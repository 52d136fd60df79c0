package kafka

import "testing"

// These lengths must not overflow a 32-bit int.
func TestLengthsPast31Bits(t *testing.T) {
	for _, b := range []string{"\x80\x80\x80\x80\x08", "\x81\x80\x80\x80\x08", "\xff\xff\xff\xff\x0f"} {
		r := reader{b: []byte(b), size: 100}
		if _, bad := r.string(r.length(true)); bad != faultText {
			t.Errorf("a string of %x: %v", b, bad)
		}
		r = reader{b: []byte("\x02\x00\x00\x00\x00" + b), size: 100}
		var m Message
		m.Version = produceCompact
		m.partitions(&r)
		if r.bad != faultTooShort {
			t.Errorf("a partition of %x: %v", b, r.bad)
		}
	}
}
