package replay

import (
	"fmt"

	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/base/display"
)

// A labelledMonth is one of a verdict's months with sheaf.
type labelledMonth struct {
	label string
	bytes replay.Range
}

// months returns the verdict's months with sheaf, in the order in which the report shows them.
func (v *verdict) months(o *options) []labelledMonth {
	all := []labelledMonth{{o.settingsLabel(), exactly(v.With)}}
	if v.hasRange() {
		all = append(all, labelledMonth{certificateLabel, v.WithCertificate})
	}
	if m := v.remedy; m != nil {
		all = append(all, labelledMonth{m.label(), m.bytes})
	}
	return all
}

// budgetWarning says by how much the verdict's month exceeds the budget, and which other month would fit. It returns ""
// if there is no excess. A budget is for one site, so writeSites makes the comparison for a fleet.
func (v *verdict) budgetWarning(o *options) string {
	budget := uint64(o.gateway.Tariff().Budget)
	if budget == 0 || v.With <= budget || o.sites != "" {
		return ""
	}

	warning := fmt.Sprintf("OVER BUDGET: a month %s has %s too much.", o.settingsLabel(), display.Size(float64(v.With-budget)))
	outlook := ""
	for _, m := range v.months(o) {
		if m.bytes.High <= budget {
			return fmt.Sprintf("%s A month %s fits.", warning, m.label)
		}
		if m.bytes.Low <= budget && outlook == "" {
			outlook = fmt.Sprintf(" A month %s may fit.", m.label)
		}
	}
	return warning + outlook
}
