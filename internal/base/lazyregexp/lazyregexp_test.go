package lazyregexp

import "testing"

func TestPatternIsCompiledOnce(t *testing.T) {
	digits := New(`^\d+$`)
	first := digits()
	if !first.MatchString("12") || digits() != first {
		t.Error("the expression is wrong, or was compiled again")
	}
}

func TestInvalidPatternPanicsOnlyWhenUsed(t *testing.T) {
	invalid := New(`(`)
	defer func() {
		if recover() == nil {
			t.Error("an invalid pattern did not panic")
		}
	}()
	invalid()
}
