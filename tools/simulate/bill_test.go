//go:build linux

package simulate

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"sheaf/internal/testbed/results"
	"sheaf/internal/testbed/sites"
)

// These are the flags of TestBenchBills.
var (
	runBills  = flag.Bool("bills", false, "run TestBenchBills")
	billsPage = flag.String("bills.page", "", "a Markdown page whose data file and tables TestBenchBills updates")
)

// surcharge is what some carriers bill for each packet beyond its IP bytes.
const surcharge = 50

// TestBenchBills is make bench-bills. It simulates a day of each of sites.Bills on each of its links, and
// logs where the bytes go. Its subtests are named SITE/LINK/WAY.
func TestBenchBills(t *testing.T) {
	if !*runBills {
		t.Skip("a benchmark: see the bench targets in make help")
	}
	s, table := newSimulator(t), &results.Table{}
	for _, bill := range sites.Bills {
		ways := []way{plainWay, splitWay}
		if bill.Settings != (sites.Settings{}) {
			ways = ways[1:]
		}
		for _, link := range bill.Links {
			for _, way := range ways {
				t.Run(fmt.Sprint(bill.Name, "/", link.Name, "/", way), func(t *testing.T) {
					month, extra := s.meanBill(t, bill.On(link), way)
					column := fmt.Sprint(way, ", ", link.Title)
					table.Set(bill.Title, column, results.Figure(month))
					table.Set(fmt.Sprintf("%s, at %d bytes more a packet", bill.Title, surcharge), column, results.Figure(month+extra))
				})
			}
		}
	}
	fmt.Printf("MB a month, from simulated days.\n\n%v\n", table)
	if *billsPage == "" || t.Failed() {
		return
	}
	if err := table.Publish(*billsPage, "bills"); err != nil {
		t.Error(err)
	}
}

// Loss and a forgetful NAT add little to a bill. The periods are as short as chance allows, and each limit
// leaves room for the figure's spread over such periods.
func TestBillsOnALossyLink(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, c := range []struct {
		bill   string
		link   sites.Condition
		length time.Duration
		limit  float64
	}{
		{"5x10s", sites.Poor, time.Hour, 180},
		{"1x30s", sites.Cellular, 4 * time.Hour, 14.5},
		{"1x5m", sites.Cellular, 8 * time.Hour, 8.8},
		{"1x5m-ka", sites.Cellular, 8 * time.Hour, 5.5},
		{"decade", sites.CellularNAT(120), 8 * time.Hour, 4.1},
	} {
		t.Run(c.bill, func(t *testing.T) {
			site := sites.BillNamed(c.bill).On(c.link)
			site.Length = c.length
			for _, seed := range seeds(t, 1) {
				atMost(t, "MB a month", s.simulateMonth(t, site, splitWay, seed).month, c.limit)
			}
		})
	}
}

// meanBill returns a case's MB a month, and what the surcharge adds to them. Few losses decide the day of a
// quiet site on a lossy link, so its figures are the mean of several days.
func (s *simulator) meanBill(t *testing.T, c sites.Case, way way) (month, extra float64) {
	days := uint64(1)
	if c.Condition.Loss > 0 && c.Load.Devices == 1 && c.Load.Interval >= 30*sec {
		days = 3
	}
	all := seeds(t, days)
	for _, seed := range all {
		b := s.simulateMonth(t, c, way, seed)
		t.Logf("seed %d:%v", seed, b.items)
		month += b.month
		extra += b.items.surcharge(surcharge)
	}
	return month / float64(len(all)), extra / float64(len(all))
}
