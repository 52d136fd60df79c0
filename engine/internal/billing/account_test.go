package billing

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/bill"
	"sheaf/engine/status"
)

// Each step saves 9 bytes. One gateway has a month file and restarts at every step; the other
// has none and keeps running.
func TestSavings(t *testing.T) {
	path := filepath.Join(t.TempDir(), "month")
	var bookless savings
	for i, c := range []struct {
		day          string
		today, month float64
	}{{"2030-05-30", 9, 9}, {"2030-05-30", 18, 18}, {"2030-05-31", 9, 27}, {"2030-06-01", 9, 9}, {"1970-01-01", 18, 18}, {"2030-06-02", 9, 27}} {
		now, _ := time.Parse(time.DateOnly, c.day)
		book, err := bill.Open(path, now)
		if err != nil {
			t.Fatal(err)
		}
		var s savings
		s.count(now, 1, nil, 5, 0)
		s.count(now, 1, book, 10, 1)
		got := s.count(now, 1, book, 7, 0) // This caller arrives late, with older totals.
		if err := book.Close(); err != nil || got.Today.Saved() != c.today || got.Month.Saved() != c.month {
			t.Errorf("%v: %+v, %v", c, got, err)
		}
		if n := uint64(i + 1); i < 4 && bookless.count(now, 1, nil, 10*n, n) != got {
			t.Errorf("%v: without a book %+v", c, bookless.periods)
		}
	}
}

func TestBudgetWarnsOnce(t *testing.T) {
	var log strings.Builder
	var bytes uint64
	peers := new(status.FleetBill)
	m := New(slog.New(slog.NewTextHandler(&log, nil)), func() (uint64, uint64) { return bytes, 0 })
	if err := m.Configure(bill.Tariff{Budget: 1000}, 1, filepath.Join(t.TempDir(), "month")); err != nil {
		t.Fatal(err)
	}
	for _, c := range [][2]int{{799, 0}, {800, 1}, {999, 1}, {1000, 2}, {2000, 2}} {
		bytes = uint64(c[0])
		m.Update(peers)
		if strings.Count(log.String(), "budget threshold") != c[1] {
			t.Errorf("at %d bytes:\n%s", bytes, &log)
		}
	}
	m.book.Load().Close() // This simulates a failing disk.
	bytes = 3000
	m.Update(peers)
	m.Update(peers)
	if s := m.Month(peers); s.Bytes != 3000 || s.Fault == "" || strings.Count(log.String(), "not saved") != 1 {
		t.Errorf("%+v\n%s", s, &log)
	}
}

func TestSavingsFollowTheBillingDay(t *testing.T) {
	var s savings
	for i, c := range []struct {
		date string
		day  bill.Day
		want string
	}{{"2030-05-20", 1, "2030-05 1"}, {"2030-05-21", 15, "2030-05-15 2"}, {"2030-06-14", 15, "2030-05-15 3"}, {"2030-06-15", 15, "2030-06-15 1"}} {
		if m := s.count(at(c.date), c.day, nil, uint64(i+1), 0).Month; fmt.Sprint(m.Name, " ", m.Plain) != c.want {
			t.Errorf("%v: %+v", c, m)
		}
	}
}

func TestForecastWarnsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(at("2030-05-20")))
		var log strings.Builder
		a := New(slog.New(slog.NewTextHandler(&log, nil)), func() (uint64, uint64) { return 100, 0 })
		defer a.Close()
		must(t, a.Configure(bill.Tariff{Budget: 1000}, 15, filepath.Join(t.TempDir(), "month")))
		for _, c := range [][2]int{{900, 0}, {901, 1}, {900, 1}, {5000, 1}} {
			peers := &status.FleetBill{Month: "2030-05-15", Usage: status.Usage{Link: 7, Forecast: 7 + uint64(c[0])}}
			a.Update(peers)
			if m := a.Month(peers); m.Fault != "" || m.Forecast.Bytes != 100+uint64(c[0]) || strings.Count(log.String(), "forecast exceeds") != c[1] {
				t.Errorf("%v: %+v\n%s", c, m, &log)
			}
		}
	})
}
