package resp

import "testing"

// Where an int has 32 bits, lengths must not wrap around.
func TestLengthsPast31Bits(t *testing.T) {
	for n, want := range map[string]fault{"536870912": ok, "536870913": faultLength, "2147483648": faultLength, "4294967297": faultLength} {
		if _, _, bad := element([]byte("$" + n + "\r\n")); bad != want {
			t.Errorf("%s: %v, expected %v", n, bad, want)
		}
	}
}
