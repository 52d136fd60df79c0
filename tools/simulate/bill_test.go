//go:build linux

package simulate

import (
	"flag"
	"fmt"
	"testing"

	"sheaf/internal/testbed/results"
	"sheaf/internal/testbed/sites"
)

var runBills = flag.Bool("bills", false, "run TestBenchBills")

// TestBenchBills simulates a day of each of sites.Bills on each link, and logs where the bytes go. Its subtests
// are named SITE/LINK/WAY. With several SEEDS, a figure is their mean.
func TestBenchBills(t *testing.T) {
	if !*runBills {
		t.Skip("a benchmark: see the bench targets in make help")
	}
	s, table := newSimulator(t), &results.Table{}
	for _, bill := range sites.Bills {
		for _, link := range bill.Links {
			for _, way := range []way{plainWay, splitWay} {
				if way == plainWay && bill.Settings != (sites.Settings{}) {
					continue
				}
				t.Run(fmt.Sprint(bill.Name, "/", link.Name, "/", way), func(t *testing.T) {
					var mean float64
					seeds := seeds(t, 1)
					for _, seed := range seeds {
						b := s.simulateMonth(t, sites.Case{Load: bill.Load, Condition: link, Settings: bill.Settings}, way, seed)
						t.Logf("seed %d:%v", seed, b.items)
						mean += b.month / float64(len(seeds))
					}
					table.Set(bill.Title, fmt.Sprint(way, ", ", link.Title), results.Figure(mean))
				})
			}
		}
	}
	fmt.Printf("MB a month, from simulated days.\n\n%v\n", table)
}
