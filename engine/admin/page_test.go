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

func (r *fixedReporter) FindBypass() {}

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
		row := status.PeerSummary{Name: p.Name, State: p.Condition(), Heard: p.Heard, Bill: p.Bill}
		if len(p.Verdicts) > 0 && p.Verdicts[0].Answer == status.AnswerNo {
			row.Warning, row.Commands = p.Verdicts[0].Text, p.Verdicts[0].Commands
		}
		rows = append(rows, row)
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

func names(rows []status.PeerSummary) (all []string) {
	for _, p := range rows {
		all = append(all, p.Name)
	}
	return all
}

// The page gets either the fleet or the peer that it names. Neither grows with the fleet.
func TestFleetAndPeerViews(t *testing.T) {
	var s status.Gateway
	for i := range 10_000 {
		p := status.Peer{Name: fmt.Sprint("site-", i), Up: i%1000 > 1, Heard: time.Unix(int64(i), 0)}
		if i%1000 == 1 {
			p.State = "standby"
		}
		p.Bill.Budget, p.Bill.Forecast, p.Bill.OverBudget = uint64(1+i), 7, i < 6
		s.Peers = append(s.Peers, p)
	}
	s.Peers[7].Lanes = []status.Lane{{ReceivedEvents: []status.Event{
		{Event: "large", BytesIn: 900, BytesLink: 10}, {Protocol: "tls", BytesIn: 50, BytesLink: 50}, {Event: "frequent", BytesIn: 100, BytesLink: 90},
	}}}
	cache := viewCache{source: &fixedReporter{status: s}}
	ask := func(peer string) view {
		v, err := cache.view(url.Values{"fleet": {"true"}, "limit": {"25"}, "peer": {peer}})
		if b, _ := json.Marshal(v); err != nil || len(b) > 15e3 {
			t.Fatalf("%q: %v, %d bytes", peer, err, len(b))
		}
		return v
	}
	for _, peer := range []string{"", "gone"} {
		v := ask(peer)
		f := v.Fleet
		got := fmt.Sprint(len(v.Peers), len(v.List.Peers), f.Peers, f.Down, names(f.DownPeers), f.OverBudget, names(f.OverBudgetPeers))
		if want := "0 25 10000 10 [site-9000 site-8000 site-7000 site-6000 site-5000] 6 [site-0 site-1 site-2 site-3 site-4]"; got != want {
			t.Errorf("%q: %s, want %s", peer, got, want)
		}
	}
	v := ask("site-7")
	if e := v.ReceivedEvents; v.Peers[0].Name != "site-7" || v.List != nil || v.Fleet.Peers != 10_000 || len(e) != 3 || e[0].Event != "frequent" || e[1].Protocol != "tls" {
		t.Errorf("the view is %+v, want site-7 of 10,000 peers without the list, and 3 topics that begin with frequent and TLS", v)
	}
	cache = viewCache{source: &fixedReporter{status: status.Gateway{Peers: s.Peers[:1]}}}
	if v := ask(""); len(v.Peers) != 1 || v.Fleet.Peers != 1 {
		t.Errorf("the only peer: %+v", v)
	}
}

func TestViewWithoutPeers(t *testing.T) {
	cache := viewCache{source: new(fixedReporter)}
	v, err := cache.view(nil)
	if b, _ := json.Marshal(v); err != nil || !strings.Contains(string(b), `"peers":[],"up":{}`) {
		t.Errorf("the view gives the error %v and %s, want an empty list of peers and an empty object up", err, b)
	}
}

func TestFleetNamesTheFirstPeersWithAWarning(t *testing.T) {
	peers := []status.PeerSummary{{Name: "a", State: status.ConditionUp}}
	for _, name := range "gfedcb" {
		peers = append(peers, status.PeerSummary{Name: string(name), State: status.ConditionUp, Warning: "it fails"})
	}
	if f := newFleet(peers); f.Warned != 6 || len(f.WarnedPeers) != attentionRows || f.WarnedPeers[0].Name != "b" {
		t.Errorf("%d peers: %q", f.Warned, names(f.WarnedPeers))
	}
	peers[1].IsFailing = true
	if f := newFleet(peers); f.Failing != 1 || f.FailingPeers[0].Name != "g" || f.WarnedPeers[0].Name != "g" {
		t.Errorf("%d peers fail: %q", f.Failing, names(f.WarnedPeers))
	}
}
