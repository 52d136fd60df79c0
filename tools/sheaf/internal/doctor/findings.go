package doctor

import (
	"fmt"
	"slices"
	"strings"

	"sheaf/tools/sheaf/internal/display"
)

func (d *doctor) printf(format string, args ...any) {
	if _, err := fmt.Fprintf(d.out, format, args...); err != nil && d.err == nil {
		d.err = err
	}
}

// maxSimilar is how many findings of a kind are written.
const maxSimilar = 5

// A findingKind counts the findings that differ only in names and numbers.
type findingKind struct {
	key                      string
	severity, subject, first string
	n                        int
}

// report writes a finding, unless enough of its kind were.
func (d *doctor) report(severity, about, mend, format string, args ...any) {
	what := fmt.Sprintf(format, args...)
	words := slices.DeleteFunc(strings.Fields(mend), func(w string) bool { return strings.ContainsAny(w, "0123456789") })
	key := fmt.Sprint(severity, about, format, words)
	at := slices.IndexFunc(d.kinds, func(k findingKind) bool { return k.key == key })
	if at < 0 {
		at, d.kinds = len(d.kinds), append(d.kinds, findingKind{key, severity, about, what, 0})
	}
	if d.kinds[at].n++; d.all || d.kinds[at].n <= maxSimilar {
		d.printFinding(severity, about, what, mend)
	}
}

// reportOmitted counts what tell did not write.
func (d *doctor) reportOmitted() {
	for _, k := range d.kinds {
		if k.n > maxSimilar && !d.all {
			d.printFinding(k.severity, k.subject, fmt.Sprintf("and %d more, which --all lists, like: %s", k.n-maxSimilar, k.first), "")
		}
	}
}

// printFinding writes a line, and the mend under it.
func (d *doctor) printFinding(severity, about, what, mend string) {
	d.printf("%-4s  %-13s  %s\n", severity, about, display.OneLine(what))
	if mend != "" {
		d.printf("%21smend: %s\n", "", display.OneLine(mend))
	}
}

// ok tells of what is right.
func (d *doctor) ok(about, format string, args ...any) {
	d.report("ok", about, "", format, args...)
}

// warn tells of what may be right for some.
func (d *doctor) warn(about, mend, format string, args ...any) {
	d.warnings++
	d.report("warn", about, mend, format, args...)
}

// fail tells of what keeps the gateway from working.
func (d *doctor) fail(about, mend, format string, args ...any) {
	d.failures++
	d.report("FAIL", about, mend, format, args...)
}
