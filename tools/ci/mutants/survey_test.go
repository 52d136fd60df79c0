package main

import (
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// The package q is tested only through p. One of its mutants never ends.
func TestSurvey(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	t.Chdir(t.TempDir())
	write(t, "go.mod", "module m\n\ngo 1.21\n")
	write(t, "q/q_test.go", "package q\n")
	write(t, "q/q.go", `package q

func Count(n int, isOn, isLate bool) (sum int) {
	const most = min(9, 10)
	for n > 0 && n != most {
		n--
		sum++
	}
	switch {
	case isOn || isLate:
		return max(sum, 1)
	case n < 0:
		sum = -1
	}
	panic(sum)
}
`)
	write(t, "p/p.go", "package p\n")
	write(t, "p/p_test.go", `package p

import ("m/q"; "testing")

func TestCount(t *testing.T) { if q.Count(3, true, false) != 3 { t.Error("wrong") } }
`)
	var out strings.Builder
	if err := run([]string{"-generate", "-survivors=50", "./..."}, &out, io.Discard); err == nil || err.Error() != "more than 50 % survive" {
		t.Error(err)
	}
	want := strings.ReplaceAll(`MISSED  q/q.go:5: 'n != most' is true
MISSED  q/q.go:10: 'isOn || isLate' is true
NOT RUN q/q.go:12: 'n < 0' is true
NOT RUN q/q.go:12: 'n < 0' is false
NOT RUN q/q.go:10: 'isLate' is false
NOT RUN q/q.go:13: 'sum = -1' is left out
NOT RUN q/q.go:12: 'n < 0' has <=
q: 7 of 13 survive
13 mutants, 13 tested, 7 survive
`, "'", "`")
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("the survey's report (-want +got):\n%s", diff)
	}

	out.Reset()
	err := run([]string{"-generate", "-only=:1[23]:", "-sample=3", "-survivors=100", "./..."}, &out, io.Discard)
	if err != nil || !strings.HasSuffix(out.String(), "13 mutants, 3 tested, 3 survive\n") {
		t.Errorf("a sample: %v\n%s", err, &out)
	}

	write(t, "p/wrong_test.go", "package p\n\nimport \"testing\"\n\nfunc TestWrong(t *testing.T) { t.Error() }\n")
	if err := run([]string{"-generate", "./p"}, io.Discard, io.Discard); err == nil || !strings.Contains(err.Error(), "p: TestWrong fails without a bug") {
		t.Error(err)
	}
}
