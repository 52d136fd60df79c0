package amqp10

import "testing"

// The end offsets of these values must not overflow a 32-bit int.
func TestLengthsPast31Bits(t *testing.T) {
	for _, b := range []string{"\xb0\x7f\xff\xff\xfa", "\xb0\x7f\xff\xff\xff", "\xb0\x80\x00\x00\x00"} {
		if bad := readPlain([]byte(b), 0, 100, new(value)); bad != faultTooLong {
			t.Errorf("reading %x gives the fault %v, want faultTooLong", b, bad)
		}
	}
}
