package admin

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/status"
	"sheaf/parsers"
)

// fixedReporter reports a constant status and counts the requests for its overview.
type fixedReporter struct {
	status status.Gateway
	calls  int
}

func (r *fixedReporter) Overview() status.Gateway {
	r.calls++
	s := r.status
	s.Peers = nil
	return s
}

func (r *fixedReporter) Peers(sel status.Selection) ([]status.Peer, error) {
	return slices.DeleteFunc(slices.Clone(r.status.Peers), func(p status.Peer) bool {
		return len(sel.Peers) > 0 && !slices.Contains(sel.Peers, p.Name)
	}), nil
}

func (r *fixedReporter) PeerSummaries() (rows []status.PeerSummary) {
	for _, p := range slices.Backward(r.status.Peers) {
		rows = append(rows, status.PeerSummary{Name: p.Name, State: p.Condition()})
	}
	return rows
}

// PeerSum passes the first peer off as the sum.
func (r *fixedReporter) PeerSum() status.Peer {
	sum := r.status.Peers[0]
	sum.Name = ""
	return sum
}

func (*fixedReporter) History() []status.Sample { return nil }
func (*fixedReporter) Ready() error             { return nil }

// Of 100 busy peers the page gets one, and viewers share a Status.
func TestViews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lane status.Lane
		for i := range 100 {
			lane.Events = append(lane.Events, status.Event{Event: strings.Repeat("<", parsers.MaxKeyEvent) + fmt.Sprint(i), BytesIn: uint64(i)})
		}
		var s status.Gateway
		for i := range 100 {
			s.Peers = append(s.Peers, status.Peer{Name: fmt.Sprintf("%02d", i), Up: i%10 != 7, Lanes: []status.Lane{lane, lane}, Devices: make([]status.Device, 100)})
		}
		source := &fixedReporter{status: s}
		cache := viewCache{source: source}
		for asked, want := range map[string]string{"": "07", "03": "03", "97": "97", "gone": "07"} {
			v, _ := cache.view(url.Values{"peer": {asked}})
			if b, _ := json.Marshal(v); len(b) > 50e3 || v.Peers[0].Name != want || len(v.Up) != 100 || len(v.Events) != viewRows || v.Events[0].BytesIn != 2*99 {
				t.Errorf("%q: peer %s, %d events, %d bytes", asked, v.Peers[0].Name, len(v.Events), len(b))
			}
			time.Sleep(snapshotLifetime / 2)
		}
		if source.calls != 2 {
			t.Errorf("%d snapshots", source.calls)
		}
	})
}

func TestViewOfLargeFleetIsSmall(t *testing.T) {
	var s status.Gateway
	for i := range 10_000 {
		s.Peers = append(s.Peers, status.Peer{Name: fmt.Sprint("site-", i), Up: i != 9000})
	}
	cache := viewCache{source: &fixedReporter{status: s}}
	for limit, rows := range map[int]int{maxListRows: maxListRows, maxListRows + 1: maxListRows, 10: 10} {
		v, err := cache.view(url.Values{"limit": {fmt.Sprint(limit)}, "sort": {"state"}})
		b, _ := json.Marshal(v)
		if err != nil || len(b) > 15e3 || len(v.List.Peers) != rows || v.List.Peers[0].Name != "site-9000" || v.List.States["up"] != 9999 {
			t.Errorf("limit %d: %v, %d bytes: %.1000s", limit, err, len(b), b)
		}
	}
}

func TestViewWithoutPeers(t *testing.T) {
	cache := viewCache{source: new(fixedReporter)}
	v, err := cache.view(nil)
	if b, _ := json.Marshal(v); err != nil || !strings.Contains(string(b), `"peers":[],"up":{}`) {
		t.Errorf("%v: %s", err, b)
	}
}
