package hubs

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/tunnel"
)

// A step reads "MILLISECONDS STATES: SELECTED MODES [recheck] [DEADLINE]", with one initial per hub.
func TestSelectorScripts(t *testing.T) {
	for _, test := range []struct {
		name  string
		rtt   time.Duration
		steps []string
	}{
		{"first choice", 0, []string{"0 DDD: 0 ass 1000", "50 ADD: 0 ass", "9000 UDD: 0 ass"}},
		{"head start", 0, []string{"999 DDD: 0 ass 1000", "1000 DDD: 0 aas 2000", "2000 DDD: 0 aaa"}},
		{"slow link", 10 * time.Second, []string{"0 UDD: 0 ass", "1000 DDD: 0 aas 22000", "2000 DCD: 0 pas recheck 87000"}},
		{"move and stay", 0, []string{"0 UDD: 0 ass", "10 DDD: 0 aas 1010", "20 DAD: 0 pas recheck", "30 DUD: 1 sas", "40 UUD: 1 sas", "50 DDD: 1 aas 1050"}},
		{"own outage", 0, []string{"0 UD: 0 as", "10 DD: 0 aa", "20 DA: 0 pa recheck", "30 UU: 0 as"}},
		{"both return", 0, []string{"0 DD: 0 as 1000", "1000 DD: 0 aa", "1010 DU: 1 sa", "1020 DD: 1 aa", "1030 UU: 1 sa"}},
		{"all refuse", 0, []string{"0 RDD: 0 aas 1000", "10 RRD: 0 aaa", "20 RRR: 0 aaa", "30 RRU: 2 ssa"}},
		{"broken lanes", 0, []string{"0 UD: 0 as", "10 CD: 0 as 5010", "5009 CD: 0 as 5010", "5010 CD: 0 aa", "5020 CU: 1 sa"}},
	} {
		var s *selector
		for _, step := range test.steps {
			input, want, _ := strings.Cut(step, ": ")
			var at int64
			var states string
			if _, err := fmt.Sscan(input, &at, &states); err != nil {
				t.Fatal(err)
			}
			var links []hubLink
			for _, initial := range states {
				links = append(links, hubLink{linkState(strings.IndexRune("DRACU", initial)), test.rtt})
			}
			if s == nil {
				s = newSelector(time.UnixMilli(0), len(links), 0)
			}
			if got := describe(s.Step(time.UnixMilli(at), links)); got != want {
				t.Errorf("%s: %s: got %q, want %q", test.name, input, got, want)
			}
		}
	}
}

func describe(d selection) string {
	text := fmt.Sprint(d.Selected, " ")
	for _, mode := range d.Modes {
		text += string("aps"[mode])
	}
	if d.Recheck {
		text += " recheck"
	}
	if !d.Deadline.IsZero() {
		text += fmt.Sprint(" ", d.Deadline.UnixMilli())
	}
	return text
}

// If all orders are equally common, sites spread evenly over any hubs that remain.
func TestRankSpreadsSites(t *testing.T) {
	orders := map[string]int{}
	for i := range 6000 {
		site, hubs := tunnel.Fingerprint{byte(i), byte(i >> 8)}, []string{"hub-1", "hub-2", "hub-3"}
		slices.SortFunc(hubs, func(a, b string) int { return cmp.Compare(rank(site, a), rank(site, b)) })
		orders[fmt.Sprint(hubs)]++
	}
	for order, n := range orders {
		if n < 900 || n > 1100 {
			t.Errorf("%d sites have the order %s, want about 1000", n, order)
		}
	}
}
