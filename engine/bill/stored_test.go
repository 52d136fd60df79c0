package bill

import (
	"strings"
	"testing"
	"time"

	"sheaf/internal/testbed/stored"
)

func TestStoredMonthOpens(t *testing.T) {
	stored.Each(t, "month", func(t *testing.T, f stored.Files) {
		// The month's bytes only grow, so the later of the two records has the most.
		var latest string
		var most uint64
		for line := range strings.Lines(f.Text("month")) {
			r, err := parseSlot([]byte(line))
			if err != nil || r.Serial == 0 {
				t.Fatalf("the record %q is not valid: %v", line, err)
			}
			if r.Current.Bytes >= most {
				most = r.Current.Bytes
				_, latest, _ = strings.Cut(line, " ")
			}
		}

		file, err := OpenFile(f.Path("month"), time.Now())
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		stored.WantWhole(t, latest, struct {
			Version int `json:"version"`
			Record
		}{formatVersion, file.Saved()})
	})
}
