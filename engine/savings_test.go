package engine

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/bill"
	"sheaf/engine/internal/lane"
	"sheaf/tunnel"
)

// Each step saves 9 bytes, in a run of its own with a book, and in one long run without.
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
		s.count(now, nil, 5, 0)
		s.count(now, book, 10, 1)
		got := s.count(now, book, 7, 0) // a caller that was overtaken
		if err := book.Close(); err != nil || got.Today.Saved() != c.today || got.Month.Saved() != c.month {
			t.Errorf("%v: %+v, %v", c, got, err)
		}
		if n := uint64(i + 1); i < 4 && bookless.count(now, nil, 10*n, n) != got {
			t.Errorf("%v: without a book %+v", c, bookless.periods)
		}
	}
}

func TestHeard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, p := &Gateway{since: time.Now()}, &peer{lanes: [...]*lane.Lane{{}, {}}}
		for i, c := range []struct { // looks at 5, 10, 15 ... s
			connected bool
			packets   uint64
			want      time.Duration
		}{{true, 1, 1}, {true, 1, 1}, {true, 2, 10}, {true, 3, 15}, {false, 4, 15}} {
			time.Sleep(5 * time.Second)
			got := g.heard(p, tunnel.PeerStatus{Connected: c.connected, Since: g.since.Add(time.Second)}, tunnel.Usage{tunnel.Received: {Packets: c.packets}})
			if got.Sub(g.since) != c.want*time.Second {
				t.Errorf("look %d: at %v", i, got.Sub(g.since))
			}
		}
	})
}
