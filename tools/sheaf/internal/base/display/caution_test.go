package display

import (
	"testing"
	"time"
)

func TestCautionBeginsAtFiveSeconds(t *testing.T) {
	for window, want := range map[time.Duration]bool{5*time.Second - 1: false, 5 * time.Second: true} {
		if got := ConfirmWindowCaution(window); (got != nil) != want {
			t.Errorf("the caution for %v is %q, want one: %v", window, got, want)
		}
	}
}
