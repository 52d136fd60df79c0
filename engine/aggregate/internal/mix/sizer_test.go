package mix

import "testing"

func TestSizer(t *testing.T) {
	type phase struct{ messages, interval, cost int }
	for name, tt := range map[string]struct {
		phases []phase
		want   int // The target is at least want, and less than twice that.
	}{
		"a week of cheap messages": {[]phase{{300_000, 2000, 2}}, 32 << 10},
		"rare expensive messages":  {[]phase{{20_000, 300_000, 20}}, 1 << 20},
		"many cheap messages":      {[]phase{{100_000, 10, 2}}, 1 << 20},
		"one costly message":       {[]phase{{1000, 2000, 2}, {1, 2000, 1000}}, 32 << 10},
		"a pause after a burst":    {[]phase{{6000, 0, 2}, {1, 3600_000, 2}}, 1 << 20},
		"hours after a burst":      {[]phase{{6000, 0, 2}, {5000, 2000, 2}}, 32 << 10},
		"a flood":                  {[]phase{{100_000, 0, 30_000}}, maxSize},
	} {
		var s Sizer
		var clock uint32
		for _, p := range tt.phases {
			for range p.messages {
				clock += uint32(p.interval)
				s.Add(clock, 80, p.cost)
			}
		}
		if got := s.Target(); got < tt.want || got >= 2*tt.want {
			t.Errorf("%s: the target is %d, want one for tables of %d", name, got, tt.want)
		}
	}
}

func TestLongMessagesEarnRoomForTheirContexts(t *testing.T) {
	var s Sizer
	for range 100 {
		s.Add(0, 2000, 1)
	}
	if got := s.Target(); got != maxByLength {
		t.Errorf("the target is %d, want %d", got, maxByLength)
	}
}
