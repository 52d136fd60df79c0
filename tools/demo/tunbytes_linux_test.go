package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestComparison(t *testing.T) {
	for b, want := range map[tunBytes]string{
		{without: 0, with: 50_000}:                        "too little traffic",
		{without: minRatioBytes - 1, with: 100}:           "too little traffic",
		{without: minRatioBytes, with: minRatioBytes / 4}: "4.0x less",
		{without: 104_000, with: 100_000}:                 "the same",
		{without: minRatioBytes, with: minRatioBytes * 2}: "2.0x more",
	} {
		if got := b.comparison(); !strings.HasPrefix(got, want) {
			t.Errorf("%+v: %q, want %q", b, got, want)
		}
	}
}

// The figures include the traffic after the command's end, but endless traffic does not hold up the exit.
func TestSettledBytes(t *testing.T) {
	for _, c := range []struct{ traffic, wait time.Duration }{
		{0, quietTime},
		{time.Second, time.Second + quietTime},
		{maxSettling, maxSettling},
		{time.Hour, maxSettling},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			got, err := settledBytes(func() (tunBytes, error) {
				return tunBytes{with: uint64(min(time.Since(start), c.traffic)), setUp: 1}, nil
			})
			if err != nil || time.Since(start) != c.wait || got.with != uint64(min(c.traffic, c.wait)) {
				t.Errorf("traffic for %v: %+v, %v after %v", c.traffic, got, err, time.Since(start))
			}
		})
	}
}
