package ledger

import (
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/engine/bill"
	"sheaf/engine/status"
)

// newSite starts a gateway with a month file and the peer a. It also has a bills file if stored is true.
func newSite(t *testing.T, date string, stored bool) *hub {
	h := newHub(t, date, stored)
	h.month = filepath.Join(t.TempDir(), "month")
	h.reboot()
	return h
}

// reboot restarts a gateway that has the peer a.
func (h *hub) reboot() {
	h.restart()
	h.put("a", "1", free)
}

// unidentified counts link bytes that belong to no peer.
func (h *hub) unidentified(link uint64) { h.CountLink(h.billed + link) }

// wantTotal compares the month as "PEERS+UNIDENTIFIED+CARRIED of PLAIN, PREVIOUS", and checks that all views agree.
func (h *hub) wantTotal(want string) {
	h.t.Helper()
	r := h.Report()
	is, was := r.Bills.Current, r.Bills.Previous
	if got := fmt.Sprintf("%d+%d+%d of %d, %d", is.Link, is.Unidentified, is.CarriedOver, r.Saved.Month.Plain, r.Month.Previous.Bytes); got != want {
		h.t.Errorf("the month is %q, want %q", got, want)
	}
	if sum := is.Link + is.Unidentified + is.CarriedOver; r.Month.Bytes != sum || r.Saved.Month.Link != sum || float64(is.TotalSaved) != r.Saved.Month.Saved() ||
		r.Month.Previous.Bytes != was.Link+was.Unidentified+was.CarriedOver || r.Month.Name != is.Month || r.Saved.Month.Name != is.Month {
		h.t.Errorf("the views differ: %+v, %+v, %+v", r.Bills, r.Month, r.Saved)
	}
}

func TestTotalIsThePeersAndTheRest(t *testing.T) {
	for _, stored := range []bool{false, true} {
		h := newSite(t, "2030-05-31", stored)
		h.unidentified(50)
		h.wantTotal("0+50+0 of 0, 0")
		h.send("a", 30) // These bytes were the handshake of a peer.
		h.CountLink(50)
		h.wantTotal("30+20+0 of 90, 0")
		h.reboot()
		h.wantTotal("30+20+0 of 90, 0")
		h.pass(oneDay)
		h.send("a", 1)
		h.reboot()
		h.wantTotal("1+0+0 of 3, 50")

		// A clock that was briefly ahead leaves no trace in any view.
		h.setClock("2099-01-01")
		h.unidentified(2)
		h.setClock("2030-06-02")
		h.wantTotal("1+2+0 of 3, 50")
		h.Close()
		if m, err := bill.Read(h.month, h.wall); err != nil || m != (bill.Month{Name: "2030-06", Bytes: 3}) {
			t.Errorf("the month file has %v, %v", m, err)
		}
	}
}

// Each step saves 6 bytes, and ends with a restart.
func TestSavings(t *testing.T) {
	h := newSite(t, "2030-05-30", false)
	for _, c := range []struct {
		day          string
		today, month float64
	}{{"2030-05-30", 6, 6}, {"2030-05-30", 12, 12}, {"2030-05-31", 6, 18}, {"2030-06-01", 6, 6}, {"1970-01-01", 12, 12}, {"2030-06-02", 6, 18}} {
		h.wall = at(c.day)
		h.reboot()
		h.send("a", 3)
		if got := h.Report().Saved; got.Today.Saved() != c.today || got.Month.Saved() != c.month {
			t.Errorf("%v: the savings are %+v, want %v today and %v this month", c, got, c.today, c.month)
		}
	}
}

// writeReleasedMonth writes a month file of release 0.2.0 that goes with testdata/version1.bills.
func (h *hub) writeReleasedMonth() {
	const text = `{"version":1,"serial":2,"current":{"month":"2030-06-15","bytes":250},"previous":{"month":"2030-05-15","bytes":3100},"savings":{` +
		`"today":{"name":"2030-06-17","since":"2030-06-17T00:00:00Z","bytes_plain":5,"bytes_link":4},` +
		`"month":{"name":"2030-06-15","since":"2030-06-15T00:00:01Z","bytes_plain":700,"bytes_link":250}},"billing_day":15}`
	must(h.t, os.WriteFile(h.month, fmt.Appendf(nil, "%08x %-4086s\n", crc32.ChecksumIEEE([]byte(text)), text), 0o600))
}

func TestReleasedFilesOpenWhole(t *testing.T) {
	for name, c := range map[string]struct {
		clock            string
		bills, billsLate bool
		want             string
	}{
		"month file alone":       {"2030-06-17", false, false, "1+0+250 of 703, 3100"},
		"with an unset clock":    {"1970-01-01", false, false, "1+0+250 of 703, 3100"},
		"with the clock behind":  {"2030-02-01", false, false, "1+0+250 of 703, 3100"},
		"both files":             {"2030-06-17", true, false, "201+0+50 of 703, 3100"},
		"bills file opens later": {"2030-06-17", true, true, "201+0+50 of 703, 3100"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			h := newHub(t, c.clock, false)
			h.month, h.day = filepath.Join(dir, "month"), 15
			h.writeReleasedMonth()
			must(t, os.WriteFile(filepath.Join(dir, "bills"), read(t, "testdata/version1.bills"), 0o600))
			if c.bills && !c.billsLate {
				h.path = filepath.Join(dir, "bills")
			}
			h.reboot()
			h.send("a", 1)
			if c.billsLate {
				h.path = filepath.Join(dir, "bills")
				h.reload()
			}
			for range 2 {
				h.wantTotal(c.want)
				if s := h.Report().Saved; s.Today.Plain != 8 || s.Today.Link != 5 || s.Month.Since != at("2030-06-15").Add(time.Second) {
					t.Errorf("the savings are %+v", s)
				}
				h.reboot()
			}
		})
	}
}

func TestEitherFileMayBeLost(t *testing.T) {
	for lost, want := range map[string]string{"month": "100+7+0 of 300, 0", "bills": "0+0+107 of 300, 0"} {
		h := newSite(t, "2030-06-01", true)
		h.send("a", 100)
		h.unidentified(7)
		h.Close()
		must(t, os.Remove(map[string]string{"month": h.month, "bills": h.path}[lost]))
		h.wall = at("2030-06-10")
		h.reboot()
		h.wantTotal(want)
		r := h.Report()
		if r.Saved.Month.Since != at("2030-06-01") || r.Bills.Current.Since.Equal(h.wall) != (lost == "bills") {
			t.Errorf("without the %s file, the total is counted since %v and the bills since %v", lost, r.Saved.Month.Since, r.Bills.Current.Since)
		}
	}
}

// The month file of a site holds its peers' bills while they fit, and the totals in any case.
func TestBillsInTheMonthFile(t *testing.T) {
	for peers, want := range map[int]string{4: "4+0+0 of 12, 0", maxPeersInMonthFile: "0+0+16 of 48, 0", maxPeersInMonthFile + 1: "0+0+17 of 51, 0"} {
		h := newSite(t, "2030-06-01", false)
		h.send("a", 1)
		for i := range peers - 1 {
			name := fmt.Sprintf("%0200d", i)
			h.put(name, "key", free)
			h.send(name, 1)
		}
		h.reboot()
		h.wantTotal(want)
	}
}

func TestBudgetWarnsOnce(t *testing.T) {
	h := newSite(t, "2030-06-01", false)
	h.tariff.Budget = 1000
	h.reload()
	for _, c := range [][2]int{{799, 0}, {800, 1}, {999, 1}, {1000, 2}, {2000, 2}} {
		h.CountLink(uint64(c[0]))
		h.pass(0)
		if strings.Count(h.logged.String(), "budget threshold") != c[1] {
			t.Errorf("at %d bytes:\n%s", c[0], &h.logged)
		}
	}
	h.monthFile.Close() // This simulates a failing disk.
	h.CountLink(3000)
	h.pass(0)
	h.pass(0)
	if m := h.Report().Month; m.Bytes != 3000 || m.Fault == "" || strings.Count(h.logged.String(), "not saved") != 1 {
		t.Errorf("the month is %+v, want 3000 bytes, a fault, and one warning that it is not saved:\n%s", m, &h.logged)
	}
}

func TestForecastWarnsOnce(t *testing.T) {
	h := newSite(t, "2030-06-21", false)
	h.tariff.Budget = 1000
	h.reload()
	h.unidentified(120)
	for _, c := range []struct{ link, forecast, warnings uint64 }{{80, 1000, 0}, {81, 1011, 1}, {400, 4520, 1}} {
		h.Count(h.meters["a"], status.Totals{Link: c.link})
		h.pass(0)
		if m := h.Report().Month; m.Fault != "" || m.Forecast.Bytes != c.forecast || strings.Count(h.logged.String(), "forecast exceeds") != int(c.warnings) {
			t.Errorf("%v: the month is %+v, want no fault, and the case's forecast and number of warnings:\n%s", c, m, &h.logged)
		}
	}
}

func TestRestGrowsAfterAHandshakeHasMovedToAPeer(t *testing.T) {
	h := newSite(t, "2030-05-31", false)
	h.CountLink(50)
	h.send("a", 30)
	h.CountLink(50)
	h.CountLink(50)
	h.wantTotal("30+20+0 of 90, 0")
	h.CountLink(57)
	h.wantTotal("30+27+0 of 90, 0")
	if today := h.Report().Saved.Today.Link; today != 57 {
		t.Errorf("today has %d bytes, want 57", today)
	}
}

// wantMonths compares the link bytes of the current month and the previous one.
func (h *hub) wantMonths(is, was bill.Month) {
	h.t.Helper()
	if got := h.totals(); got.Current != is || got.Previous != was {
		h.t.Errorf("the months are %v after %v, want %v after %v", got.Current, got.Previous, is, was)
	}
}

// wantInMonthFile checks the count in the month file, which is what would remain if the process were killed.
func (h *hub) wantInMonthFile(want uint64) {
	h.t.Helper()
	if m, err := bill.Read(h.month, h.wall); err != nil || m.Bytes != want {
		h.t.Errorf("on %v the month file has %v, %v; want %d bytes", h.wall, m, err, want)
	}
}

func TestWhenTheMonthFileIsWritten(t *testing.T) {
	const quarter = 15 * time.Minute
	h := newHub(t, "2030-05-01", false)
	h.month = filepath.Join(t.TempDir(), "new", "month")
	h.reload()
	start := h.wall
	for _, c := range []struct {
		after               time.Duration
		total, kept, writes uint64
	}{
		{0, 1000, 1000, 2}, {0, 1010, 1000, 2}, {0, 1011, 1011, 3},
		{quarter - 1, 1012, 1011, 3}, {quarter, 1012, 1012, 4},
		{9 * quarter, 1012, 1012, 4},
		{31 * oneDay, 1012, 0, 5},
	} {
		h.CountLink(c.total)
		h.pass(start.Add(c.after).Sub(h.wall))
		h.wantInMonthFile(c.kept)
		if got := h.monthFile.Saved().Serial; got != c.writes {
			t.Errorf("%+v: got %d writes", c, got)
		}
	}
}

func TestLateTotalsDoNotLowerTheMonthFile(t *testing.T) {
	h := newSite(t, "2030-05-01", false)
	h.send("a", 1012)
	h.pass(0)
	writes := h.monthFile.Saved().Serial
	h.Count(h.meters["a"], status.Totals{Link: 5})
	h.pass(time.Hour)
	h.wantInMonthFile(1012)
	if got := h.monthFile.Saved().Serial; got != writes {
		t.Errorf("got %d writes, want %d as before", got, writes)
	}
}

func TestMonthContinuesAfterARestart(t *testing.T) {
	h := newSite(t, "2030-05-01", false)
	h.CountLink(1000)
	h.pass(0)
	if _, err := bill.OpenFile(h.month, h.wall); err == nil {
		t.Error("the month file was opened twice")
	}
	h.CountLink(1001)
	h.reboot()

	h.wall = at("2030-06-01").Add(-1).In(time.FixedZone("west", -3600))
	h.pass(0)
	h.CountLink(5)
	h.pass(1)
	h.CountLink(12)
	h.wantMonths(bill.Month{Name: "2030-06", Bytes: 7}, bill.Month{Name: "2030-05", Bytes: 1006})
}

func TestMonthEndsOnTheBillingDay(t *testing.T) {
	h := newSite(t, "2030-05-01", false)
	h.CountLink(1000)
	h.day = 31
	h.reload()
	h.pass(30*oneDay - 1)
	h.CountLink(1005)
	h.pass(1)
	h.CountLink(1012)
	h.wantMonths(bill.Month{Name: "2030-05-31", Bytes: 7}, bill.Month{Name: "2030-04-30", Bytes: 1005})
}

// An earlier run has stored 100 bytes. This one counts 25 in memory, and 5 more once a reload has opened a month file.
func TestMonthFileThatOpensLateKeepsTheCount(t *testing.T) {
	for name, c := range map[string]struct {
		isReadable bool
		opened     string
		days       time.Duration
		want       uint64
	}{
		"writable again":      {true, "month", 0, 130},
		"in the next month":   {true, "month", 1, 10},
		"mounted late":        {false, "month", 0, 130},
		"moved to a new file": {true, "new", 0, 130},
	} {
		t.Run(name, func(t *testing.T) {
			h := newSite(t, "2030-05-31", false)
			path := h.month
			h.CountLink(100)
			h.month = ""
			h.reboot()
			if c.isReadable { // No mode makes a file read-only for root, so the test takes the ledger's step itself.
				stored, err := bill.ReadRecord(path)
				must(t, err)
				h.continueMonthFile(stored)
			}

			h.CountLink(20)
			h.pass(c.days * oneDay)
			h.CountLink(25)
			h.month = filepath.Join(filepath.Dir(path), c.opened)
			h.reload()
			h.CountLink(30)
			h.Close()
			h.wantInMonthFile(c.want)
		})
	}
}
