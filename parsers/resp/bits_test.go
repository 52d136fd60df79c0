package resp

import "testing"

// Lengths must not overflow a 32-bit int.
func TestLengthsPast31Bits(t *testing.T) {
	for n, want := range map[string]fault{"536870912": ok, "536870913": faultLength, "2147483648": faultLength, "4294967297": faultLength} {
		if _, _, bad := element([]byte("$" + n + "\r\n")); bad != want {
			t.Errorf("%s: %v, expected %v", n, bad, want)
		}
	}
}
