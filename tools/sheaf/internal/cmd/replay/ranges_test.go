package replay

import "testing"

func TestRatioRange(t *testing.T) {
	for high, want := range map[uint64]string{
		25:  "4.0x less",
		50:  "4.0 to 2.0x less",
		100: "4.0x less to the same",
		200: "4.0x less to 2.0x more",
	} {
		if got := ratioRange(100, 25, high); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
