package report

import (
	"testing"
	"time"
)

func TestWhenASiteShouldUseTheTunnel(t *testing.T) {
	start := time.Now()
	later := start.Add(time.Hour)
	for name, c := range map[string]struct {
		history siteHistory
		want    time.Duration
	}{
		"first connection":      {siteHistory{}, settleAfterStart},
		"join or outage":        {siteHistory{hasReconnected: true, reportsPaths: true}, settleAfterStart},
		"outage, no report":     {siteHistory{hasReconnected: true}, settleAfterOutage},
		"adopted later":         {siteHistory{adoptedAt: later}, time.Hour + settleAfterChange},
		"devices have returned": {siteHistory{reportsPaths: true, directAt: later}, time.Hour + settleAfterChange},
	} {
		c.history.connectedAt = start
		if got, _ := c.history.settled(start.Add(c.want)); got != 0 {
			t.Errorf("%s: settled after %v, want %v", name, c.want-got, c.want)
		}
	}
}

func TestRecoveryIgnoresTheSitesReports(t *testing.T) {
	start := time.Now()
	end := start.Add(settleAfterOutage)
	h := siteHistory{connectedAt: start, hasReconnected: true, reportsPaths: true, directAt: end}
	if got := h.recovered(end); got != 0 {
		t.Errorf("recovered after %v, want %v", settleAfterOutage-got, settleAfterOutage)
	}
}
