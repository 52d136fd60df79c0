package settings

import (
	"testing"

	"sheaf/engine/config/sitekeys"
)

func TestEveryKeptBitFitsInAReport(t *testing.T) {
	for _, k := range sitekeys.All {
		want := report{kept: k.Kept}
		got, err := parseReport(appendReport(nil, want))
		if got != want || err != nil {
			t.Errorf("a report has no bit for %s, and arrives as %+v (%v)", k.Name, got, err)
		}
	}
}
