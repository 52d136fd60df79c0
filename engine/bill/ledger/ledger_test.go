package ledger

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/engine/bill"
	"sheaf/engine/status"
)

// A hub drives a ledger as a gateway does, with clocks that the test controls.
type hub struct {
	*Ledger
	t      testing.TB
	path   string // path is the bills file, and month the month file.
	month  string
	tariff bill.Tariff
	day    bill.Day
	wall   time.Time
	up     time.Duration
	meters map[string]*Meter
	logged strings.Builder
}

func at(text string) time.Time {
	t, err := time.Parse(time.DateOnly, text)
	if err != nil {
		panic(err)
	}
	return t
}

// newHub starts a hub whose ledger has no file unless stored is true.
func newHub(t testing.TB, date string, stored bool) *hub {
	h := &hub{t: t, wall: at(date)}
	if stored {
		h.path = filepath.Join(t.TempDir(), "state", "bills")
	}
	h.start()
	t.Cleanup(func() { h.Close() })
	return h
}

func (h *hub) start() {
	h.Ledger, h.up, h.meters = New(slog.New(slog.NewTextHandler(&h.logged, nil))), 0, map[string]*Meter{}
	h.reload()
}

func (h *hub) reload() {
	must(h.t, h.Configure(Config{Day: h.day, Tariff: h.tariff, BillsFile: h.path, MonthFile: h.month}, h.wall))
}

func (h *hub) restart() { h.Close(); h.start() }
func (h *hub) crash()   { h.file.close(); h.start() }

func (h *hub) terms(name, key string, tariff bill.Tariff) Terms {
	if h.meters[name] == nil {
		h.meters[name] = new(Meter)
	}
	return Terms{Name: name, Keys: []string{key}, Tariff: tariff, Meter: h.meters[name]}
}

func (h *hub) put(name, key string, tariff bill.Tariff) {
	h.Register([]Terms{h.terms(name, key, tariff)})
}

func (h *hub) remove(name string) {
	h.Remove(name)
	delete(h.meters, name)
}

// send counts link bytes that carry three times as many bytes of packets.
func (h *hub) send(name string, link uint64) {
	m := h.meters[name]
	h.Count(m, status.Totals{Plain: m.billed.Plain + 3*link, Link: m.billed.Link + link, Setup: m.billed.Setup})
}

func (h *hub) pass(d time.Duration) {
	h.wall, h.up = h.wall.Add(d), h.up+d
	h.Update(h.wall, h.up)
}

// steady sends the same bytes in each of a number of hours.
func (h *hub) steady(name string, hours int, link uint64) {
	for range hours {
		h.send(name, link)
		h.pass(time.Hour)
	}
}

func (h *hub) setClock(date string) {
	h.wall = at(date)
	h.pass(0)
}

func (h *hub) bill(name string) status.Bill {
	b, _ := h.BillsOf(h.meters[name])
	return b
}

// want compares a peer's link bytes in this month and the previous one, as "MONTH BYTES, MONTH BYTES".
func (h *hub) want(name, want string) {
	h.t.Helper()
	is, was := h.BillsOf(h.meters[name])
	if got := strings.TrimSuffix(fmt.Sprintf("%s %d, %s %d", is.Month, is.Link, was.Month, was.Link), ",  0"); got != want {
		h.t.Errorf("%s has the bills %q, want %q", name, got, want)
	}
}

func (h *hub) wantFault(want string) {
	h.t.Helper()
	if got := h.Report().Bills.Fault; !strings.Contains(got, want) || want == "" && got != "" {
		h.t.Errorf("the fault is %q, want %q", got, want)
	}
}

func (h *hub) wantForecast(name string, want uint64, early bool) {
	h.t.Helper()
	if b := h.bill(name); b.Forecast != want || b.Early != early {
		h.t.Errorf("on %v the forecast is %d, early: %v; want %d, %v", h.wall, b.Forecast, b.Early, want, early)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var free bill.Tariff

func TestBillsAndTheirSum(t *testing.T) {
	h := newHub(t, "2030-06-29", false)
	euro, dollar := bill.Tariff{Currency: "EUR", PerGB: 2e9, Budget: 199}, bill.Tariff{Currency: "USD", PerGB: 1e9, Budget: 20}
	h.put("a", "1", euro)
	h.put("b", "2", dollar)
	h.put("idle", "3", free)
	h.send("a", 100)
	h.Count(h.meters["b"], status.Totals{Plain: 4, Link: 10})
	h.Count(h.meters["b"], status.Totals{Plain: 3, Link: 9}) // This caller is late.
	h.pass(oneDay)
	a := status.Bill{
		Month: "2030-06", Link: 100, Plain: 300, Saved: 200, Forecast: 200,
		Rate: 30 * 100, Tariff: euro, Cost: 200, ForecastCost: 400, OverBudget: true,
	}
	if b := h.bill("b"); h.bill("a") != a || b.Saved != -6 || b.Forecast != 20 || b.OverBudget {
		t.Errorf("the bills are\n%+v\n%+v\nwant the first unchanged, and the second with -6 saved and a forecast of 20 within its budget", h.bill("a"), b)
	}
	sum := h.Report().Bills.Current
	if got := fmt.Sprint(sum.Usage, sum.Costs, sum.OverBudget); got != "{110 304 194 220 false false} [{EUR 200 400 400} {USD 10 20 -6}] 1" ||
		sum.Since != at("2030-06-29") || sum.Start != at("2030-06-01") || sum.End != at("2030-07-01") {
		t.Errorf("the sum is %+v, want the usage and costs of all bills for June 2030, since the 29th, with one over its budget", sum)
	}

	// Last month keeps its price.
	h.pass(oneDay)
	h.put("a", "1", dollar)
	a.Forecast, a.ForecastCost, a.Rate, a.OverBudget = 100, 200, 0, false
	if is, was := h.BillsOf(h.meters["a"]); was != a || is.Link != 0 || is.Tariff != dollar || h.bill("b").Tariff != dollar || h.Report().Bills.Previous.Link != 110 {
		t.Errorf("%+v after %+v", is, was)
	}
}

func TestMonthCostsTheSumOfBillsWithTheirOwnPrices(t *testing.T) {
	usual := bill.Tariff{Currency: "EUR", PerGB: 4e9}
	for name, c := range map[string]struct {
		tariff bill.Tariff
		want   float64
	}{
		"the usual price":  {bill.Tariff{Currency: "EUR", PerGB: 4e9, Budget: 1e6}, 4 * 110},
		"its own price":    {bill.Tariff{Currency: "EUR", PerGB: 100e9}, 4*100 + 100*10},
		"its own currency": {bill.Tariff{Currency: "USD", PerGB: 4e9}, 4 * 100},
	} {
		h := newHub(t, "2030-06-29", false)
		h.tariff = usual
		h.month = filepath.Join(t.TempDir(), "month")
		h.reload()
		h.put("a", "1", usual)
		h.put("plant-7", "2", c.tariff)
		h.put("unused", "3", bill.Tariff{Currency: "CHF", PerGB: 1})
		h.send("a", 100)
		h.send("plant-7", 10)

		h.pass(oneDay)
		r := h.Report()
		if m := r.Month; m.Money != c.want || m.Forecast.Money != 2*c.want {
			t.Errorf("with %s, the month is %+v, want it to cost %v, and twice that at its end", name, m, c.want)
		}
		if got, want := r.Bills.Current.HasOwnPrices, name != "the usual price"; got != want {
			t.Errorf("with %s, HasOwnPrices is %v, want %v", name, got, want)
		}

		h.pass(oneDay)
		if got := h.Report().Month.Previous.Money; got != c.want {
			t.Errorf("with %s, the previous month costs %v, want %v", name, got, c.want)
		}
		h.Close()
	}
}

func TestForecast(t *testing.T) {
	h := newHub(t, "2030-06-01", false)
	h.put("a", "1", free)
	h.pass(10 * oneDay)
	h.wantForecast("a", 0, false)

	// The site joins with 20 days to go. Its first bytes are not multiplied by the seconds of the month.
	h.send("a", 100)
	h.pass(0)
	h.wantForecast("a", 100+20*100, true)
	h.pass(time.Hour)
	h.steady("a", 22, 100)
	h.wantForecast("a", 20*2400, true)
	h.steady("a", 1, 100)
	h.wantForecast("a", 20*2400, false)
	h.steady("a", 9*24+5, 100)
	h.wantForecast("a", 20*2400, false)

	// The first minute of a month already has a forecast.
	h.steady("a", 10*24-5, 100)
	h.wantForecast("a", 31*2400, false)

	// After a week, only the new rate counts.
	h.steady("a", 7*24, 1000)
	h.wantForecast("a", 31*24000, false)

	// After a long silence, the site is new again.
	h.steady("a", 10*24, 0)
	h.wantForecast("a", 7*24000, false)
	h.steady("a", 24, 10)
	h.wantForecast("a", 7*24000+14*240, false)
}

// The site sends 250 kB an hour, which is 180 MB in June.
func TestFirstDayContinuesTheRateWithoutSetUp(t *testing.T) {
	const setup, perMinute = 8000, 4167
	h := newHub(t, "2030-06-01", false)
	h.put("a", "1", free)
	h.Count(h.meters["a"], status.Totals{Link: setup, Setup: setup})
	h.send("a", 10*perMinute)
	h.pass(minBasis - 1)
	h.wantForecast("a", 1_299_481, true)
	pending := h.bill("a").Rate
	h.pass(1)
	if got := h.bill("a").Rate; pending != 0 || got != 30*24*60*perMinute {
		t.Errorf("the rate for 30 days is %d, after %d", got, pending)
	}
	h.wantForecast("a", setup+30*24*60*perMinute, true)

	// A site that does nothing but reconnect has a forecast after its first day.
	h.put("b", "2", free)
	h.Count(h.meters["b"], status.Totals{Link: 1440, Setup: 1440})
	h.pass(oneDay)
	h.wantForecast("b", 30*1440-10, false)
}

func TestHubOutageDoesNotLowerTheRate(t *testing.T) {
	h := newHub(t, "2030-06-01", true)
	h.put("a", "1", free)
	h.send("a", 2400)
	h.pass(oneDay)
	h.wall = at("2030-06-21")
	h.restart()
	h.put("a", "1", free)
	h.wantForecast("a", 11*2400, false)
}

func TestClockJumps(t *testing.T) {
	// The hub has 100 bytes from May, and 10 from two days of June.
	setUp := func(t *testing.T) *hub {
		h := newHub(t, "2030-05-31", true)
		h.put("a", "1", free)
		h.send("a", 100)
		h.pass(oneDay)
		h.send("a", 10)
		h.pass(2 * oneDay)
		return h
	}
	t.Run("start in 1970", func(t *testing.T) {
		h := setUp(t)
		h.wall = time.Unix(0, 0)
		h.restart()
		h.put("a", "1", free)
		h.send("a", 1)
		h.pass(40 * oneDay)
		h.wantFault("not set")
		h.wantForecast("a", 11, true)
		h.setClock("2030-06-04")
		h.wantFault("")
		h.want("a", "2030-06 11, 2030-05 100")
	})
	t.Run("first start in 1970", func(t *testing.T) {
		h := newHub(t, "1970-01-01", true)
		h.put("a", "1", free)
		h.send("a", 1)
		h.restart()
		h.put("a", "1", free)
		h.setClock("2030-06-04")
		h.want("a", "2030-06 1")
	})
	t.Run("briefly ahead", func(t *testing.T) {
		h := setUp(t)
		h.setClock("2099-01-01")
		h.send("a", 1)
		h.pass(time.Minute)
		h.setClock("2030-06-04")
		h.wantFault("set back")
		h.pass(time.Minute)
		h.wantFault("")
		h.want("a", "2030-06 11, 2030-05 100")
	})
	t.Run("behind", func(t *testing.T) {
		h := setUp(t)
		h.setClock("2030-05-02")
		h.pass(bill.MaxDoubt - 1)
		h.want("a", "2030-06 10, 2030-05 100")
		h.setClock("2030-06-04")
		h.setClock("2030-05-02")
		h.pass(bill.MaxDoubt - 1)
		h.want("a", "2030-06 10, 2030-05 100")
		h.pass(1)
		h.want("a", "2030-05 110")
	})
	t.Run("switched off for months", func(t *testing.T) {
		h := setUp(t)
		h.wall = at("2030-09-09")
		h.restart()
		h.put("a", "1", free)
		h.want("a", "2030-09 0, 2030-06 10")
	})
}

func TestBillingDay(t *testing.T) {
	h := newHub(t, "2030-01-01", false)
	h.put("a", "1", free)
	setDay := func(day bill.Day) { h.day = day; h.reload() }
	h.send("a", 100)
	h.setClock("2030-02-20")
	h.send("a", 10)
	setDay(15)
	h.want("a", "2030-02-15 0, 2030-02 10")
	if since := h.Report().Bills.Current.Since; since != h.wall {
		t.Errorf("counted since %v", since)
	}
	h.send("a", 1)
	setDay(1) // That was a mistake.
	h.want("a", "2030-02 11, 2030-01 100")
	setDay(31)
	h.setClock("2030-02-27")
	h.want("a", "2030-01-31 11, 2030-01 100")
	h.setClock("2030-02-28")
	h.send("a", 5)
	h.setClock("2030-03-30")
	h.want("a", "2030-02-28 5, 2030-01-31 11")
}

func TestBillsFollowTheirSites(t *testing.T) {
	h := newHub(t, "2030-06-01", true)
	h.put("a", "1", bill.Tariff{Budget: 1})
	h.send("a", 100)
	h.put("a", "2", bill.Tariff{Budget: 1}) // The hardware is replaced, and the old one is used elsewhere.
	h.put("b", "1", free)
	h.send("b", 7)
	h.want("a", "2030-06 100")
	h.want("b", "2030-06 7")

	h.remove("a")
	h.pass(time.Second)
	if rows, sum := h.Removed(), h.Report().Bills.Current; len(rows) != 1 || rows[0].Bill.Forecast != 100 || sum.Link != 107 || sum.OverBudget != 0 {
		t.Errorf("the removed sites and the sum are\n%+v\n%+v\nwant one site with a forecast of 100, and 107 bytes with none over its budget", rows, sum)
	}
	h.put("a", "3", free)
	h.want("a", "2030-06 100")
	h.remove("a")
	h.put("renamed", "3", free)
	h.want("renamed", "2030-06 100")

	// While the hub is stopped, one site is renamed and the other's key goes to a new site.
	h.restart()
	h.Register([]Terms{h.terms("new", "1", free), h.terms("b", "4", free), h.terms("again", "3", free)})
	h.want("new", "2030-06 0")
	h.want("b", "2030-06 7")
	h.want("again", "2030-06 100")

	h.remove("b")
	for month, want := range []int{1, 1, 0} {
		h.setClock(fmt.Sprintf("2030-%02d-01", 7+month))
		if len(h.Removed()) != want {
			t.Errorf("on %v: %+v", h.wall, h.Removed())
		}
	}
}

func TestSumHasThePartOfRemovedPeers(t *testing.T) {
	h := newHub(t, "2030-06-01", true)
	euros := bill.Tariff{Currency: "EUR", PerGB: 4}
	for name, tariff := range map[string]bill.Tariff{"present": euros, "priced": euros, "free": free} {
		h.put(name, name, tariff)
		h.send(name, 5e8)
	}
	h.put("unused", "unused", euros)
	for _, name := range []string{"priced", "free", "unused"} {
		h.remove(name)
	}

	got := h.Report().Bills.Current.Removed
	if got.Peers != 2 || got.Link != 1e9 || len(got.Costs) != 1 || got.Costs[0].Cost != 2 {
		t.Errorf("the removed peers' part is %+v, want 2 peers with 1 GB and 2 EUR", got)
	}
}

func TestRemovedPeersAreBounded(t *testing.T) {
	s := sheet{Peers: map[string]*entry{"present": {present: true}}}
	for n := range uint64(4) {
		s.Peers[fmt.Sprint(n)] = &entry{Counts: [keptMonths]count{{Link: n}}}
	}
	if dropped := s.prune(3); dropped != 0 || len(s.Peers) != 4 {
		t.Errorf("at the limit: dropped %d, kept %v", dropped, s.Peers)
	}
	if dropped := s.prune(2); dropped != 1 || len(s.Peers) != 3 || s.Peers["1"] != nil || s.total(current).Link != 6 {
		t.Errorf("past the limit: dropped %d, kept %v", dropped, s.Peers)
	}
}

func TestLastHeardSurvives(t *testing.T) {
	h := newHub(t, "2030-06-01", true)
	h.put("a", "1", free)
	heard := h.wall
	for _, when := range []time.Time{heard, heard.Add(-time.Hour), time.Unix(9, 0)} {
		h.Hear(h.meters["a"], when)
	}
	h.pass(minWriteGap)
	h.wall = at("2031-01-01")
	h.crash()
	h.put("a", "1", free)
	if got := h.Hear(h.meters["a"], time.Time{}); !got.Equal(heard) {
		t.Errorf("heard at %v", got)
	}
}

func TestWarnings(t *testing.T) {
	h := newHub(t, "2030-06-01", false)
	want := func(forecast, usedUp int) {
		t.Helper()
		h.pass(0)
		h.pass(0)
		if log := h.logged.String(); strings.Count(log, "forecast exceeds") != forecast || strings.Count(log, "used up") != usedUp {
			t.Fatalf("want %d and %d warnings:\n%s", forecast, usedUp, log)
		}
	}
	h.put("a", "1", bill.Tariff{Budget: 310})
	h.send("a", 10)
	want(0, 0)
	h.send("a", 1)
	want(1, 0)
	h.put("a", "1", bill.Tariff{Budget: 300})
	h.send("a", 289)
	want(2, 0)
	h.send("a", 1)
	want(2, 1)
	h.setClock("2030-07-01")
	want(3, 1)

	for _, n := range []int{maxWarnings, maxWarnings + 1} {
		h.logged.Reset()
		for i := range n {
			name := fmt.Sprint(n, "-", i)
			h.put(name, name, bill.Tariff{Budget: 1})
			h.send(name, 2)
		}
		want(0, maxWarnings)
		if strings.Contains(h.logged.String(), "peers=1\n") != (n > maxWarnings) {
			t.Errorf("%d peers:\n%s", n, &h.logged)
		}
	}
}

// BenchmarkLedger measures a hub with 10,000 busy peers, which have bills for three months.
func BenchmarkLedger(b *testing.B) {
	h := newHub(b, "2030-04-01", true)
	var terms []Terms
	register := func() {
		terms = terms[:0]
		for i := range 10_000 {
			terms = append(terms, h.terms(fmt.Sprint("site-", i), fmt.Sprintf("%020x", i), bill.Tariff{Currency: "EUR", PerGB: 4, Budget: 5e9}))
		}
		h.Register(terms)
	}
	register()
	traffic := func(link uint64) {
		for i := range terms {
			h.send(terms[i].Name, link)
			h.Hear(terms[i].Meter, h.wall)
		}
	}
	for range 12 {
		traffic(12_345_678)
		h.pass(6 * oneDay)
	}
	run := func(name string, f func()) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				f()
			}
		})
	}
	run("update", func() { traffic(1); h.pass(0) })
	run("sum", func() { h.Report() })
	run("list", func() {
		rows := make([]status.PeerSummary, len(terms))
		for i := range terms {
			rows[i].Name = terms[i].Name
			rows[i].Bill, rows[i].PreviousBill = h.BillsOf(terms[i].Meter)
		}
		(&status.PeerQuery{Sort: "forecast", Limit: 50}).Apply(rows, h.wall)
	})
	b.Run("save", func(b *testing.B) {
		for b.Loop() {
			must(b, h.save())
		}
		info, err := os.Stat(h.path)
		must(b, err)
		b.ReportMetric(float64(info.Size()), "file-bytes")
	})
	run("start", func() { h.crash(); register() })
}

func TestForecastIsPendingAtFirst(t *testing.T) {
	h := newHub(t, "2030-06-01", false)
	join := func(name string) {
		h.put(name, name, free)
		h.send(name, 1000)
	}
	want := func(name string, peer, fleet bool) {
		t.Helper()
		if b, sum := h.bill(name), h.Report().Bills.Current; b.Pending != peer || sum.Pending != fleet {
			t.Errorf("%s is pending: %v, and the fleet: %v; want %v, %v", name, b.Pending, sum.Pending, peer, fleet)
		}
	}
	h.put("unused", "unused", free)
	want("unused", false, true)
	for i := range 9 {
		join(fmt.Sprint(i))
	}
	h.pass(minBasis - 1)
	want("0", true, true)
	h.pass(1)
	want("0", false, false)
	join("tenth")
	want("tenth", true, false)
	join("eleventh")
	want("eleventh", true, true)
}
