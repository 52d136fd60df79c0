package view

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/bill"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/clitest"
)

func summary(peers ...status.Peer) string {
	var out strings.Builder
	s := &engine.Status{Since: sampleStatus(0).Since, Uptime: 7320 * time.Second, Peers: peers}
	WriteStatus(&out, s, nil, &Options{Top: 10})
	return out.String()
}

func TestNamedPeersShowTheirOwnMonth(t *testing.T) {
	euro := bill.Tariff{Currency: "EUR", PerGB: 4}
	peer := func(name string, bytes uint64) status.Peer {
		return status.Peer{Name: name, Bill: status.Bill{Month: "2026-03", Usage: status.Usage{Link: bytes}, Tariff: euro, Cost: euro.Of(bytes).Money}}
	}
	s := &engine.Status{
		Peers: []status.Peer{peer("idle", 0), peer("a", 1e9), peer("b", 2e9), peer("c", 4e9)},
		Month: &status.Month{Tariff: euro, Name: "2026-03", Bytes: 8e9},
		Bills: &status.Bills{Current: status.FleetBill{Usage: status.Usage{Link: 7e9}, Unidentified: 1e9}},
		Saved: bill.Savings{Month: bill.Period{Plain: 9e9, Link: 8e9}},
	}
	for names, want := range map[string]string{"": "8.0 GB, 32.00 EUR", "idle": "0 B, 0.00 EUR", "a b": "3.0 GB, 12.00 EUR"} {
		var out strings.Builder
		WriteStatus(&out, s, nil, &Options{Sort: "in", Verbose: true, Peers: strings.Fields(names)})
		text := out.String()
		hasRest := strings.Contains(text, "total of 8.0 GB is 7.0 GB on the peers' bills, 1.0 GB of joins")
		if !strings.Contains(text, "month 2026-03  "+want+"\n") || hasRest != (names == "") || strings.Contains(text, "saved today") != (names == "") {
			t.Errorf("status %s:\n%s", names, text)
		}
	}
}

func TestFleetCostsTheSumOfItsBills(t *testing.T) {
	bills := func(costs ...status.FleetCost) status.FleetBill {
		return status.FleetBill{HasOwnPrices: true, Costs: costs}
	}
	saved := bill.Period{Plain: 9e9, Link: 8e9}
	s := &engine.Status{
		Link: status.LinkTotal{Sent: 2e9},
		Month: &status.Month{
			Tariff: bill.Tariff{Currency: "EUR", PerGB: 4, Budget: 16e9}, Name: "2026-03", Bytes: 8e9,
			Previous: status.MonthCost{Name: "2026-02", Bytes: 4e9},
		},
		Bills: &status.Bills{
			Current: bills(
				status.FleetCost{Currency: "EUR", Cost: 27.59, SavedCost: 100},
				status.FleetCost{Currency: "USD", Cost: 3, SavedCost: -0.004}),
			Previous: bills(status.FleetCost{Currency: "EUR", Cost: 55}),
		},
		Saved: bill.Savings{Today: saved, Month: saved},
	}
	var out strings.Builder
	WriteStatus(&out, s, nil, &Options{Sort: "in", Verbose: true})
	clitest.WantWords(t, out.String(), "month 2026-03 8.0 GB, 27.59 EUR, 3.00 USD, 50% of the budget",
		"including set-up: 2.0 GB; without sheaf 0 B month 2026-02: 4.0 GB, 55.00 EUR, 25% of the budget",
		"saved today: 1.0 GB; this month: 1.0 GB, 100.00 EUR, -0.0040 USD")
}

func TestSummaryExcludesSetupFromRatio(t *testing.T) {
	text := summary(status.Peer{
		Name: "hub", Up: true, Carrier: "quic", Remote: "192.0.2.1:4747", RTT: 10 * time.Second, Loss: 0.1,
		Sent:     status.Traffic{Bytes: 9600, BytesWire: 12_300, Link: status.LinkBytes{Handshakes: 12_000}},
		Received: status.Traffic{Bytes: 400, BytesWire: 10_200, Link: status.LinkBytes{Handshakes: 10_000}},
	})
	clitest.WantWords(t, text, "state up", "transport quic", "round trip 10000.0 ms, loss 10.0%",
		"without sheaf 10.0 kB with sheaf 500 B ratio 20x less tunnel set-up 22.0 kB")
	if n := strings.Count(text, "\n"); n > 10 {
		t.Errorf("the summary has %d lines:\n%s", n, text)
	}
}

func TestSummaryOfDownPeer(t *testing.T) {
	p := sampleStatus(0).Peers[1]
	clitest.WantWords(t, summary(p), "reason no answer next attempt in 30 s, at 07:08:37 UTC")
	p.State = "refused"
	clitest.WantWords(t, summary(p), "state down for 2 h 2 min (refused)")
	p.NextAttempt = p.NextAttempt.Add(-time.Minute)
	clitest.WantWords(t, summary(p), "next attempt now")
	clitest.WantWords(t, summary(status.Peer{Name: "site"}), "waiting for the peer to connect")
}

// A topic that makes up all the traffic must have the same ratio as the total.
func TestTopicRatioIncludesOverhead(t *testing.T) {
	s := &engine.Status{Peers: []status.Peer{{
		Name: "hub",
		Sent: status.Traffic{Bytes: 81_000, BytesFrames: 150, BytesWire: 9519, Link: status.LinkBytes{Handshakes: 9000}},
		Lanes: []status.Lane{{
			Where:  map[string]status.WhereTotal{"frames": {BytesOut: 50}},
			Events: []status.Event{{Event: "alarms", Messages: 1, BytesIn: 81_000, BytesOut: 100, BytesLink: 519}},
		}},
	}}}
	for range 2 { // Rendering must not change the status.
		var out strings.Builder
		WriteStatus(&out, s, nil, optionsWithTopics(1))
		clitest.WantWords(t, out.String(), "ratio 156x less", "alarms 1 81.0 kB 519 B 519.0 B 156x less")
	}
}

func TestSummaryWaitsForEnoughTraffic(t *testing.T) {
	for link, want := range map[uint64]string{display.MinRatioBytes - 1: "too little traffic", display.MinRatioBytes: "10x more"} {
		clitest.WantWords(t, summary(status.Peer{Sent: status.Traffic{Bytes: 1000, BytesWire: link}}), "ratio "+want)
	}
}

// The gateway sends only the selected peer, but its link totals include the others.
func TestOtherPeersAreNotUnauthenticated(t *testing.T) {
	s := &engine.Status{
		Link: status.LinkTotal{Sent: 9000}, Month: &status.Month{},
		Peers: []status.Peer{{Name: "a", Sent: status.Traffic{Bytes: 5000, BytesWire: 1000}}},
	}
	for _, selected := range [][]string{nil, {"a"}} {
		var out strings.Builder
		WriteStatus(&out, s, nil, &Options{Verbose: true, Top: 10, Peers: selected})
		for _, figure := range []string{"8.0 kB exchanged in joins", "; without sheaf 5.0 kB"} {
			if strings.Contains(out.String(), figure) != (selected == nil) {
				t.Errorf("peers %v, %q:\n%s", selected, figure, &out)
			}
		}
	}
}

func TestNewFleetShowsNoMisleadingFigure(t *testing.T) {
	for want, u := range map[string]status.Usage{
		"saved nothing yet forecast until 2030-07-01: not known yet":             {Early: true, Pending: true},
		"saved nothing yet forecast until 2030-07-01: 228.0 kB (early estimate)": {Early: true},
		"saved -19.1 kB forecast until 2030-07-01: 228.0 kB":                     {},
	} {
		u.Saved, u.Forecast = -19_100, 228_000
		var out strings.Builder
		WriteFleetBill(&out, &status.FleetBill{Usage: u, TotalSaved: u.Saved, End: time.Date(2030, 7, 1, 0, 0, 0, 0, time.UTC)}, false)
		clitest.WantWords(t, out.String(), want)
	}
	for loss, want := range map[int64]string{maxSetupLoss: "nothing yet", maxSetupLoss + 1: "-100.0 kB"} {
		clitest.WantWords(t, Saved(status.Usage{Saved: -loss, Early: true}), want)
	}
	site := status.Peer{Name: "site", Sent: status.Traffic{Bytes: 100, BytesWire: 900}}
	clitest.WantWords(t, summary(site, site), "100 B 900 B -")
}

func TestSummaryShowsAddresses(t *testing.T) {
	site := status.Peer{Name: "site", Addresses: []netip.Addr{netip.MustParseAddr("10.99.0.2")}}
	clitest.WantWords(t, summary(site), "address 10.99.0.2")
	if text := summary(slices.Repeat([]status.Peer{site}, 12)...); strings.Count(text, "10.99.0.2") != 10 {
		t.Errorf("want an address in each of ten rows:\n%s", text)
	}
	clitest.WantWords(t, summary(status.Peer{Allowed: strings.Fields("a b c d")}), "subnets a, b, c, d without")
	clitest.WantWords(t, summary(status.Peer{Allowed: strings.Fields("a b c d e")}), "subnets a, b, c, d and 1 more")
}

func TestMonthWithABillingDayIsAligned(t *testing.T) {
	s := &engine.Status{Month: &status.Month{Name: "2026-03-15", Bytes: 8e9}}
	var out strings.Builder
	WriteStatus(&out, s, nil, &Options{Sort: "in"})
	for _, want := range []string{"\n  with sheaf     0 B\n", "\n  month          from 2026-03-15: 8.0 GB\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("want %q in:\n%s", want, &out)
		}
	}
}
