//go:build !slim && !demo

package admin

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/bill"
	"sheaf/engine/status"
)

func get(h http.Handler) string {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	return w.Body.String()
}

func TestLinkMetrics(t *testing.T) {
	text := get(metricsHandler(&fixedReporter{status: status.Gateway{Peers: []status.Peer{
		{Name: "a", State: "up", Connected: true, Up: true, Loss: 0.25, Rate: 9600},
		{Name: "b", State: "down", Cause: status.CauseName, NextAttempt: time.Unix(500, 0)},
	}}}, false))
	got := regexp.MustCompile(`(?m)^sheaf_(link_(state|loss|rate|next)|peer_down).*`).FindAllString(text, -1)
	want := []string{
		`sheaf_link_loss_ratio{peer="a"} 0.25`,
		`sheaf_link_next_attempt_timestamp_seconds{peer="b"} 500`,
		`sheaf_link_rate_bytes_per_second{peer="a"} 1200`,
		`sheaf_link_state{peer="a",state="up"} 1`,
		`sheaf_link_state{peer="b",state="down"} 1`,
		`sheaf_peer_down{cause="name",peer="b"} 1`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
}

func TestMemoryMetrics(t *testing.T) {
	m := status.Memory{Limit: 100, Used: 82, Refused: 3, RefusesPeers: true}
	text := get(metricsHandler(&fixedReporter{status: status.Gateway{Memory: m}}, false))
	got := regexp.MustCompile(`(?m)^sheaf_memory_(full|refused|used).*`).FindAllString(text, -1)
	want := []string{
		`sheaf_memory_full{what="peers"} 1`,
		`sheaf_memory_full{what="split"} 0`,
		`sheaf_memory_refused_peers_total 3`,
		`sheaf_memory_used_bytes 82`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
}

func TestSplitMetrics(t *testing.T) {
	split := &status.Split{Active: true, Connections: 3, Opened: 5, PingsAnswered: 40, PingsAssumed: 4, CrossedRare: 6, Resent: 2, AvoidedSent: 900}
	text := get(metricsHandler(&fixedReporter{status: status.Gateway{Peers: []status.Peer{{Name: "a", Split: split}, {Name: "b"}}}}, false))
	got := regexp.MustCompile(`(?m)^sheaf_split_.* [1-9].*|^sheaf_split_.*"b".*`).FindAllString(text, -1)
	want := []string{
		`sheaf_split_active{peer="a"} 1`,
		`sheaf_split_connections{peer="a"} 3`,
		`sheaf_split_connections_total{event="opened",peer="a"} 5`,
		`sheaf_split_crossed_keepalives_total{peer="a",reason="rare"} 6`,
		`sheaf_split_estimated_bytes_total{direction="sent",peer="a"} 900`,
		`sheaf_split_local_keepalives_total{peer="a"} 44`,
		`sheaf_split_pings_total{action="answered",peer="a"} 40`,
		`sheaf_split_resent_messages_total{peer="a"} 2`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
}

func TestHeaderBytesFallOnlyWhenThePeerIsReplaced(t *testing.T) {
	source := &fixedReporter{status: status.Gateway{Peers: []status.Peer{{Name: "a"}}}}
	h := metricsHandler(source, false)
	for _, c := range []struct{ total, headers, want uint64 }{{100, 90, 90}, {100, 40, 90}, {200, 95, 95}, {10, 5, 5}} {
		source.status.Peers[0].Received = status.Traffic{BytesWire: c.total, Link: status.LinkBytes{Headers: c.headers}}
		if want := fmt.Sprintln(`{direction="received",kind="headers",peer="a"}`, c.want); !strings.Contains(get(h), want) {
			t.Errorf("%+v: missing %s", c, want)
		}
	}
}

func TestSummaryKeepsOnlyTheStateOfEachPeer(t *testing.T) {
	lanes := []status.Lane{{Class: "messages", Epochs: 7}}
	text := get(metricsHandler(&fixedReporter{status: status.Gateway{Peers: []status.Peer{
		{Name: "a", Up: true, Connected: true, Lanes: lanes}, {Name: "b", Up: true, Lanes: lanes}, {Name: "c", State: "standby", Lanes: lanes},
	}}}, true))
	if !strings.Contains(text, `sheaf_epochs_total{lane="messages",peer=""} 7`) || strings.Contains(text, "sheaf_lane_up") {
		t.Errorf("want the epochs of all peers summed to 7, and no sheaf_lane_up, in:\n%s", text)
	}
	got := regexp.MustCompile(`(?m)^(.*peer="[abc]"|sheaf_peers.*"up").*`).FindAllString(text, -1)
	want := []string{
		`sheaf_link_state{peer="c",state="standby"} 1`,
		`sheaf_peer_up{peer="a"} 1`, `sheaf_peer_up{peer="b"} 1`, `sheaf_peer_up{peer="c"} 0`, `sheaf_peers{state="up"} 2`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
}

// A rowReporter has its own rows for the peer list.
type rowReporter struct {
	*fixedReporter
	rows []status.PeerSummary
}

func (r rowReporter) PeerSummaries() []status.PeerSummary { return r.rows }

func TestOnlyPeersWithAProblemHaveItsSeries(t *testing.T) {
	source := rowReporter{&fixedReporter{status: status.Gateway{Peers: []status.Peer{{Name: "a"}}}}, []status.PeerSummary{
		{Name: "a"}, {Name: "b", Problems: []status.Question{status.QuestionBypass}},
		{Name: "c", Problems: []status.Question{status.QuestionReachability}, IsFailing: true},
	}}
	want := []string{
		`sheaf_peer_failing{peer="c"} 1`, `sheaf_peer_problem{peer="b",question="bypass"} 1`, `sheaf_peer_problem{peer="c",question="reachability"} 1`,
	}
	for _, summary := range []bool{false, true} {
		got := regexp.MustCompile(`(?m)^sheaf_peer_(failing|problem).*`).FindAllString(get(metricsHandler(source, summary)), -1)
		if !slices.Equal(got, want) {
			t.Errorf("got\n%s", strings.Join(got, "\n"))
		}
	}
}

func TestSummaryNamesOnlyTheSitesWithADetour(t *testing.T) {
	atSite, direct := status.WayCount{Way: status.WayAtSite, Devices: 2}, status.WayCount{Way: status.WayDirect, Devices: 3, Why: "of a ban"}
	source := rowReporter{&fixedReporter{status: status.Gateway{Peers: []status.Peer{{Name: "a"}}}}, []status.PeerSummary{
		{Name: "a", Ways: []status.WayCount{atSite}}, {Name: "b", Ways: []status.WayCount{atSite}}, {Name: "c", Ways: []status.WayCount{atSite, direct}},
	}}
	ofC := []string{
		`sheaf_peer_devices{peer="c",reason="",way="site"} 2`, `sheaf_peer_devices{peer="c",reason="of a ban",way="direct"} 3`, `sheaf_peer_saving_lost{peer="c"} 1`,
	}
	for summary, others := range map[bool][]string{
		false: {`sheaf_peer_devices{peer="a",reason="",way="site"} 2`, `sheaf_peer_devices{peer="b",reason="",way="site"} 2`},
		true:  {`sheaf_peer_devices{peer="",reason="",way="site"} 4`},
	} {
		got := regexp.MustCompile(`(?m)^sheaf_peer_(devices|saving).*`).FindAllString(get(metricsHandler(source, summary)), -1)
		if !slices.Equal(got, append(others, ofC...)) {
			t.Errorf("got\n%s", strings.Join(got, "\n"))
		}
	}
}

func TestMonthCostIsTheSumOfBillsWithTheirOwnPrices(t *testing.T) {
	source := new(fixedReporter)
	source.status.Month = &status.Month{Tariff: bill.Tariff{Currency: "EUR", PerGB: 4}, Money: 1.29}
	source.status.Bills = &status.Bills{Current: status.FleetBill{
		HasOwnPrices: true, Costs: []status.FleetCost{{Currency: "EUR", Cost: 27.59}, {Currency: "USD", Cost: 3}},
	}}
	const want = "sheaf_month_cost{currency=\"EUR\"} 27.59\nsheaf_month_cost{currency=\"USD\"} 3\n"
	if text := get(metricsHandler(source, false)); !strings.Contains(text, want) {
		t.Errorf("no %s in:\n%s", want, text)
	}
}

func TestBillingMonthIsReportedOnceItIsKnown(t *testing.T) {
	source := new(fixedReporter)
	source.status.Bills = new(status.Bills)
	if strings.Contains(get(metricsHandler(source, false)), "sheaf_bill_end") {
		t.Error("a gateway without a month reports its end")
	}
	start := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	source.status.Bills.Current = status.FleetBill{Start: start, End: start.AddDate(0, 1, 0), Since: start.Add(time.Hour)}
	const want = `sheaf_bill_end_timestamp_seconds{month="2027-01-01",since="2027-01-01T01:00:00Z"} 1.80144e+09`
	if text := get(metricsHandler(source, false)); !strings.Contains(text, want) {
		t.Errorf("no %s in:\n%s", want, text)
	}
}

func TestSummaryHasTheBillsOfTheMostExpensivePeers(t *testing.T) {
	for _, n := range []int{maxSiteBills, maxSiteBills + 1} {
		source := new(fixedReporter)
		for i := range n {
			usage := status.Usage{Link: 1, Forecast: uint64(i)}
			source.status.Peers = append(source.status.Peers, status.Peer{Name: fmt.Sprint("p", i), Bill: status.Bill{Usage: usage}})
		}
		text := get(metricsHandler(source, true))
		count, hasCheapest := strings.Count(text, "\nsheaf_site_bill_bytes{"), strings.Contains(text, `sheaf_site_bill_forecast_bytes{peer="p0"} 0`)
		if count != maxSiteBills || hasCheapest != (n == maxSiteBills) {
			t.Errorf("of %d peers, %d have a bill; the cheapest is among them: %v", n, count, hasCheapest)
		}
		if strings.Contains(get(metricsHandler(source, false)), "sheaf_site_bill") {
			t.Error("the detailed metrics have each bill twice")
		}
	}
}

// The metrics have no token, so they must show nothing that the page's token protects.
func TestMetricsNameNoTopicOrDevice(t *testing.T) {
	events := []status.Event{{Protocol: "mqtt", Message: "PUBLISH", Event: "ward-3/bed-12"}}
	source := &fixedReporter{status: status.Gateway{Peers: []status.Peer{{
		Name: "a", Up: true,
		Lanes:   []status.Lane{{Class: "messages", Events: events, ReceivedEvents: events}},
		Devices: []status.Device{{Address: netip.MustParseAddr("10.1.0.77")}},
	}}}}
	for _, isSummary := range []bool{false, true} {
		if text := get(metricsHandler(source, isSummary)); strings.Contains(text, "ward-3") || strings.Contains(text, "10.1.0.77") {
			t.Errorf("the metrics show a topic or a device:\n%s", text)
		}
	}
}
