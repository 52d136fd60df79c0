package replay

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"sheaf/tools/replay/forecast"
	"sheaf/tools/sheaf/internal/base/display"
)

// A check is the outcome of --check for one input.
type check struct {
	Passed bool `json:"passed"`
	// Reason says what was checked, or what has failed.
	Reason string `json:"reason"`
}

// hasBudgetCheck reports whether --check must compare the verdict with a budget. The budget of --config does not
// count, so that the command line alone shows what is checked.
func (o *options) hasBudgetCheck() bool { return o.check && o.given("budget") }

// newCheck judges a result.
func newCheck(res result, o *options) *check {
	replayed := res.Packets - res.Skipped
	var c check
	switch {
	case !res.Exact():
		c.Reason = fmt.Sprintf("%s of %s came out DIFFERENT: %s",
			display.Number(res.Mismatched), display.Count(replayed, "packet"), cmp.Or(res.Fault, res.Difference))
	case res.Error != "":
		c.Reason = res.Error
	case replayed == 0:
		c.Reason = "nothing could be replayed"
	case res.isLogInDoubt, len(res.doubts) > 0 && o.hasBudgetCheck(): // Other doubts matter only to a forecast.
		c.Reason = res.NoVerdict
	default:
		c = check{Passed: true, Reason: display.Count(replayed, "packet") + " came out identical"}
	}
	remarks := []string{c.Reason}
	if c.Passed && o.hasBudgetCheck() {
		var remark string
		c.Passed, remark = checkBudget(res, o)
		remarks = append(remarks, remark)
	}
	if res.partial != nil {
		remarks = append(remarks, res.NoVerdict)
	}
	if res.Skipped > 0 {
		remarks = append(remarks, "skipped: "+display.Reasons(res.SkipReasons))
	}
	remarks = append(remarks, res.Damage, dropWarning(res.Report))
	if res.hasCautions && c.Passed {
		remarks = append(remarks, "see the notes")
	}
	c.Reason = strings.Join(slices.DeleteFunc(remarks, func(s string) bool { return s == "" }), "; ")
	return &c
}

// checkBudget compares the month with sheaf with the budget, which applies to each site.
func checkBudget(res result, o *options) (passed bool, remark string) {
	var fleet *forecast.Fleet
	var truncated uint64
	switch {
	case res.Verdict != nil:
		fleet = res.Verdict.Fleet
	case res.partial != nil && res.partial.fleet == nil:
		return false, "the budget could not be checked"
	case res.partial != nil:
		fleet = res.partial.fleet
		truncated = res.partial.truncated
	default:
		return false, "the budget could not be checked: " + res.NoVerdict
	}

	budget := uint64(o.gateway.Tariff().Budget)
	worst := fleet.Sites[0]
	if truncated > 0 { // Those packets may all belong to one site, and may not compress.
		if extra, ok := res.Monthly(float64(truncated)); !ok || worst.With+extra > budget {
			return false, "the budget could not be checked"
		}
		return true, fmt.Sprintf("a month is within the budget of %s, even if the truncated packets do not compress",
			display.Size(float64(budget)))
	}

	over := slices.DeleteFunc(slices.Clone(fleet.Sites), func(s forecast.Site) bool { return s.With <= budget })
	month := "a month"
	relation := "within"
	if o.sites != "" {
		month = "a month of the site " + display.Escape(worst.Name)
	}
	if len(over) > 0 {
		relation = "over"
	}
	remark = fmt.Sprintf("%s takes %s, %s the budget of %s",
		month, display.Size(float64(worst.With)), relation, display.Size(float64(budget)))
	if len(over) > 1 {
		remark += fmt.Sprintf(", as for %s in all", display.Count(uint64(len(over)), "site"))
	}
	return len(over) == 0, remark
}

// line returns the check's line of output.
func (c *check) line(file string) string {
	outcome := "FAIL"
	if c.Passed {
		outcome = "ok"
	}
	return fmt.Sprintf("%-4s  %s: %s\n", outcome, display.Escape(file), display.OneLine(c.Reason))
}
