package check

import (
	"strings"
	"testing"
	"time"
)

// logOf builds a log from a script. Each letter is a message, one per second
// starting at from. A bar is a broken connection, and a question mark puts the
// previous message in doubt.
func logOf(script string, from int) (l Log) {
	l.Name = script
	for _, c := range []byte(script) {
		switch c {
		case '|':
			l.Breaks = append(l.Breaks, "reset")
		case '?':
			l.InDoubt = append(l.InDoubt, len(l.Events)-1)
		default:
			l.Events = append(l.Events, Event{NewEvent([]byte{c}).Hash, int64(from+len(l.Events)) * int64(time.Second)})
		}
	}
	return l
}

// historyOf builds a history with one client for each space-separated script.
func historyOf(sent, got string) (h History) {
	for s := range strings.SplitSeq(sent, " ") {
		h.Publishers = append(h.Publishers, logOf(s, 0))
	}
	for s := range strings.SplitSeq(got, " ") {
		h.Subscribers = append(h.Subscribers, logOf(s, 1))
	}
	return h
}

func TestEachKindIsCaught(t *testing.T) {
	for _, c := range []struct {
		sent, got string
		want      Counts
		allowed   string // allowed lists the guarantees that permit this result.
	}{
		{"abc", "abc", Counts{}, "012"},
		{"abc xy", "xaybc", Counts{}, "012"},
		{"abc", "bc", Counts{Lost: 1}, ""},
		{"abc", "ac", Counts{Lost: 1}, ""},
		{"abc", "ab", Counts{Lost: 1}, ""},
		{"abc xy", "abc", Counts{Lost: 2}, ""},
		{"abc", "a|c", Counts{Lost: 1, Reconnects: 1}, "0"},
		{"ab|c", "ac", Counts{Lost: 1, Reconnects: 1}, "0"},
		{"abc", "a|bc ac", Counts{Lost: 1, Reconnects: 1}, ""},
		{"abc", "abbc", Counts{Duplicated: 1}, ""},
		{"abc", "abb", Counts{Lost: 1, Duplicated: 1}, ""},
		{"abc", "ab|abc", Counts{Duplicated: 2, Reconnects: 1}, "1"},
		{"ab|c", "abbc", Counts{Duplicated: 1, Reconnects: 1}, ""},
		{"abc", "aBc", Counts{Lost: 1, Corrupted: 1}, ""},
		{"abc", "aB|bc", Counts{Corrupted: 1, Reconnects: 1}, ""},
		{"abc", "cab", Counts{Disordered: 2}, ""},
		{"abc xy", "ay|bcx", Counts{Disordered: 1, Reconnects: 1}, ""},
		{"ab?|c", "ac abc acb", Counts{Reconnects: 1}, "012"},
		{"abc?", "ab", Counts{}, ""},
		{"", "", Counts{}, ""},
	} {
		r := historyOf(c.sent, c.got).Report()
		c.want.Received = len(strings.NewReplacer(" ", "", "|", "").Replace(c.got))
		if r.Counts != c.want {
			t.Errorf("%q came of %q: %v", c.got, c.sent, r.Counts)
		}
		for g := range ExactlyOnce + 1 {
			if faults := r.Faults(g); (len(faults) == 0) != strings.ContainsRune(c.allowed, '0'+rune(g)) {
				t.Errorf("%q came of %q, guarantee %d: faults %q", c.got, c.sent, g, faults)
			}
		}
	}
}

func TestFaultsNameTheSubscriber(t *testing.T) {
	faults := historyOf("abc", "abc ac abc").Report().Faults(AtLeastOnce)
	if len(faults) != 1 || !strings.HasPrefix(faults[0], "ac: 2 received, 1 lost") {
		t.Errorf("the faults are %q, want one, which says that ac has received 2 and lost 1", faults)
	}
}

func TestBeyondPlain(t *testing.T) {
	broken, whole := historyOf("abc", "ab|bc").Report(), historyOf("abc", "abc").Report()
	if faults := broken.Beyond(broken, AtLeastOnce); len(faults) != 0 {
		t.Errorf("as plain: %q", faults)
	}
	if faults := broken.Beyond(whole, AtLeastOnce); len(faults) != 1 || !strings.Contains(faults[0], "reset") {
		t.Errorf("worse than plain: %q", faults)
	}
}

func TestTimes(t *testing.T) {
	const s = time.Second
	h := historyOf("ab xy", "axby abxy")
	if r := h.Report(); r.Latency != (Quantiles{8, 2 * s, 3 * s, 3 * s, 3 * s}) || r.Last.N != 4 || r.Last.P50 != 3*s || r.Pause != s {
		t.Errorf("%v; to the last %v", r, r.Last)
	}
	if took, ok := h.MovedAgain(time.Unix(1, 0)); took != 2*s || !ok {
		t.Errorf("moved again after %v, %v", took, ok)
	}
	if _, ok := h.MovedAgain(time.Unix(3, 0)); ok {
		t.Error("moved again, though one hears no more of the first publisher")
	}
}
