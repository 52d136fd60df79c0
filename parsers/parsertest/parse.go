package parsertest

import (
	"errors"
	"fmt"
	"strings"

	"github.com/google/go-cmp/cmp"

	"sheaf/parsers"
)

// Parses checks that parse consumes exactly message when more bytes follow, and that show formats the result as
// want. It returns the result.
func Parses[M any, B Text](
	t TB, parse func([]byte) (M, int, error), show func(M, []byte) string, message B, want string,
) M {
	t.Helper()
	b := append([]byte(message), "what follows"...)
	m, n, err := parse(b)
	if err != nil || n != len(message) {
		t.Fatalf("n %d, error %v, want %d", n, err, len(message))
	}
	if diff := cmp.Diff(want, show(m, b)); diff != "" {
		t.Fatalf("the parsed message (-want +got):\n%s", diff)
	}
	return m
}

// CutShort checks that parse returns parsers.ErrCut for every proper prefix of message.
func CutShort[M any, B Text](t TB, parse func([]byte) (M, int, error), message B) {
	t.Helper()
	for n := range len(message) {
		if _, _, err := parse([]byte(message[:n])); err != parsers.ErrCut {
			t.Fatalf("cut at %d: %v, want parsers.ErrCut", n, err)
		}
	}
}

// Malformed checks that err is a *parsers.Error with the description what, and returns it.
func Malformed(t TB, err error, what string) *parsers.Error {
	t.Helper()
	var e *parsers.Error
	if !errors.As(err, &e) || !errors.Is(err, parsers.ErrMalformed) {
		t.Fatalf("error %v, want a *parsers.Error", err)
	}
	if e.What != what || !strings.Contains(err.Error(), what) {
		t.Fatalf("%v, want %s", err, what)
	}
	return e
}

// Typed checks that err wraps exactly one of parsers.ErrCut and parsers.ErrMalformed.
func Typed(t TB, err error) {
	t.Helper()
	if errors.Is(err, parsers.ErrCut) == errors.Is(err, parsers.ErrMalformed) {
		t.Fatalf("untyped error %v", err)
	}
}

// Names checks that the message types from first up to, but not including, end have distinct, non-empty names, and
// that end has none.
func Names[N interface {
	~uint8
	fmt.Stringer
}](t TB, first, end N) {
	t.Helper()
	seen := map[string]bool{}
	for n := first; n < end; n++ {
		if s := n.String(); s == "" || seen[s] {
			t.Errorf("name %d is %q", n, s)
		} else {
			seen[s] = true
		}
	}
	if end.String() != "" {
		t.Errorf("a name too many")
	}
}
