package doctor

import (
	"fmt"
	"slices"

	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/base/display"
)

func (d *doctor) printf(format string, args ...any) {
	if _, err := fmt.Fprintf(display.Unwrapped(d.out), format, args...); err != nil && d.err == nil {
		d.err = err
	}
}

// printLabelled prints a text after a label. On a terminal, the text stays in its column.
func (d *doctor) printLabelled(label, text string) {
	d.printf("%s\n", display.Hang(label, text, display.Width(d.out)))
}

// maxSimilar limits how many findings of one kind are printed.
const maxSimilar = 5

// These are the words with which findings begin.
const (
	severityPassed  = "ok"
	severitySkipped = "skip"
	severityWarning = "warn"
	severityFailure = "FAIL"
)

// A finding is one result of a check.
type finding struct {
	severity string
	subject  subject
	text     advice.Text
	fix      remedy
}

// isLike reports whether two findings differ only in names and numbers.
func (f *finding) isLike(other *finding) bool {
	return f.severity == other.severity &&
		f.subject == other.subject &&
		f.text.Kind == other.text.Kind &&
		f.fix.Kind == other.fix.Kind
}

// A findingGroup counts the findings that are like its first one.
type findingGroup struct {
	first finding
	n     int
}

// report prints a finding unless its group has reached maxSimilar.
func (d *doctor) report(f finding, isHarmless bool) {
	at := slices.IndexFunc(d.groups, func(g findingGroup) bool { return g.first.isLike(&f) })
	if at < 0 {
		at = len(d.groups)
		d.groups = append(d.groups, findingGroup{first: f})
	}
	d.groups[at].n++
	if d.groups[at].n == 1 && !f.fix.IsEmpty() {
		d.problems = append(d.problems, problem{f, f.severity == severityFailure, isHarmless})
	}
	if d.all || d.groups[at].n <= maxSimilar {
		d.printFinding(f.severity, f.subject, f.text, f.fix)
	}
}

// reportOmitted prints how many findings have been folded or suppressed.
func (d *doctor) reportOmitted() {
	if d.folded > 0 {
		d.printFinding(severityPassed, subjectHost,
			advice.Textf("%s passed (use --verbose to list them)", display.Count(d.folded, "check")), remedy{})
	}
	for _, g := range d.groups {
		if g.n > maxSimilar && !d.all {
			d.printFinding(g.first.severity, g.first.subject,
				advice.Textf("and %d more (use --all to list them), similar to: %s", g.n-maxSimilar, g.first.text),
				remedy{})
		}
	}
}

// fixColumn is where the text of a finding's fix begins.
const fixColumn = 26

// printFinding prints a finding, with its fix on the next line.
func (d *doctor) printFinding(severity string, about subject, text advice.Text, fix remedy) {
	d.printLabelled(fmt.Sprintf("%-4s  %-13s  ", severity, about.label), d.render(text))
	if !fix.IsEmpty() {
		d.printFix(fixColumn, fix)
	}
}

// ok reports a check that passed.
func (d *doctor) ok(about subject, format string, args ...any) {
	if d.folds && about.folds {
		d.folded++
		return
	}
	d.report(finding{severityPassed, about, advice.Textf(format, args...), remedy{}}, true)
}

// skip reports a check that could not be made, although nothing is wrong.
func (d *doctor) skip(about subject, format string, args ...any) {
	d.skipped++
	d.report(finding{severitySkipped, about, advice.Textf(format, args...), remedy{}}, true)
}

// warn reports a possible problem that may be intentional. A running gateway works in spite of those about its host.
func (d *doctor) warn(about subject, fix remedy, format string, args ...any) {
	d.warnings++
	isHarmless := about.layer == layerOther || (about.layer == layerGateway && about != subjectGateway)
	d.report(finding{severityWarning, about, advice.Textf(format, args...), fix}, isHarmless)
}

// caution is like warn for a check that could not be made, or a fault that does no harm yet. That is never a cause.
func (d *doctor) caution(about subject, fix remedy, format string, args ...any) {
	d.warnings++
	d.report(finding{severityWarning, about, advice.Textf(format, args...), fix}, true)
}

// fail reports a problem that prevents the gateway from working.
func (d *doctor) fail(about subject, fix remedy, format string, args ...any) {
	d.failures++
	d.report(finding{severityFailure, about, advice.Textf(format, args...), fix}, false)
}
