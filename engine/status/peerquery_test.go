package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"
)

func subnets(s string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(s)} }

var fleet = []PeerSummary{
	{Name: "pump-10", State: "up", Version: "1.10.0", Heard: time.Unix(300, 0), Plain: 900, Link: 300, Allowed: subnets("10.1.10.0/24"), Remote: "[::ffff:192.0.2.1]:4747"},
	{Name: "pump-2", State: "down", Version: "1.9.2", Heard: time.Unix(100, 0), Plain: 500, Link: 50, Allowed: subnets("10.1.2.0/24")},
	{Name: "Mill", State: "fault", Version: "1.10.0", Heard: time.Unix(200, 0), Plain: 400, Link: 800, Allowed: subnets("fd00:7::/64"), Remote: "192.0.2.17:99"},
	{Name: "pump-1", State: "down", Fingerprint: "PUMPABC-1234567", Allowed: subnets("10.1.1.0/24")},
}

func TestQueries(t *testing.T) {
	for params, want := range map[string]string{
		"":                          "Mill pump-1 pump-2 pump-10",
		"reverse=true":              "pump-10 pump-2 pump-1 Mill",
		"sort=State":                "Mill pump-1 pump-2 pump-10",
		"sort=state&reverse=1":      "pump-10 pump-1 pump-2 Mill",
		"sort=seen":                 "pump-1 pump-2 Mill pump-10",
		"sort=version":              "pump-1 pump-2 Mill pump-10",
		"sort=bytes":                "Mill pump-10 pump-2 pump-1",
		"sort=savings":              "pump-2 pump-10 Mill pump-1",
		"state=DOWN":                "pump-1 pump-2",
		"search=mILL":               "Mill",
		"search=pump+1.10":          "pump-10",
		"search=10.1.1":             "pump-1 pump-10",
		"search=10.1.1.77":          "pump-1",
		"search=FD00:7::1":          "Mill",
		"search=192.0.2.1":          "pump-10",
		"search=abc":                "",
		"search=pumpabc":            "pump-1",
		"limit=2":                   "Mill pump-1",
		"limit=2&offset=3":          "pump-10",
		"limit=2&offset=4":          "Mill pump-1",
		"state=down&sort=bytes&x=y": "pump-2 pump-1",
	} {
		v, _ := url.ParseQuery(params)
		q, err := ParsePeerQuery(v)
		if err != nil {
			t.Fatalf("parsing the query %s: %v", params, err)
		}
		var names []string
		list := q.Apply(fleet, time.Time{})
		for _, p := range list.Peers {
			names = append(names, p.Name)
		}
		if got := strings.Join(names, " "); got != want || fmt.Sprint(list.States) != "map[down:2 fault:1 up:1]" {
			t.Errorf("%s: got %q and %v, want %q", params, got, list.States, want)
		}
	}
}

func TestInvalidQueries(t *testing.T) {
	for params, want := range map[string]string{
		"sort=age":   `sort "age": expected one of name, state`,
		"state=on":   `state "on": expected one of`,
		"limit=-1":   "expected 0 or more",
		"offset=x":   `offset "x"`,
		"reverse=no": `reverse "no"`,
		"search=" + strings.Repeat("a", maxSearch):   "<nil>",
		"search=" + strings.Repeat("a", maxSearch+1): "longer than 512 bytes",
	} {
		v, _ := url.ParseQuery(params)
		if _, err := ParsePeerQuery(v); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.20s: got %v, want %s", params, err, want)
		}
	}
}

func TestEverySortKeyHasAnOrder(t *testing.T) {
	for _, key := range PeerSortKeys {
		if (orders[key] == nil) == (billOrders[key] == nil) || len(orders)+len(billOrders) != len(PeerSortKeys) {
			t.Errorf("%s has no order, or an order has no key", key)
		}
	}
}

func FuzzQuery(f *testing.F) {
	f.Add("search=pump+10.1.1.1&sort=seen&reverse=true&offset=1&limit=1")
	f.Fuzz(func(t *testing.T, params string) {
		v, _ := url.ParseQuery(params)
		q, err := ParsePeerQuery(v)
		if err != nil {
			return
		}
		if again, err := ParsePeerQuery(q.Values()); err != nil || again != q {
			t.Errorf("%+v became %+v: %v", q, again, err)
		}
		if list := q.Apply(fleet, time.Time{}); list.Offset+len(list.Peers) > list.Matched {
			t.Errorf("the query %+v gives %+v, want a page within the matched peers", q, list)
		}
	})
}

// A sort needs a total order.
func FuzzCompareNatural(f *testing.F) {
	f.Add("a10", "a9b", "a-")
	f.Add("007", "7", "1x")
	f.Fuzz(func(t *testing.T, a, b, c string) {
		sign := func(x, y string) int { return cmp.Compare(compareNatural(x, y), 0) }
		if sign(a, b) != -sign(b, a) || (sign(a, b) == 0) != (a == b) || sign(a, b) == sign(b, c) && sign(a, c) != sign(a, b) {
			t.Errorf("%q, %q and %q are not ordered consistently", a, b, c)
		}
	})
}

func TestQueriesOnBills(t *testing.T) {
	of := func(link uint64, saved int64, forecast, budget uint64, cost float64, currency string) Bill {
		return Bill{
			Link: link, Saved: saved, Forecast: forecast, Currency: currency, Budget: budget,
			Cost: cost, OverBudget: budget > 0 && forecast > budget,
		}
	}
	peers := []PeerSummary{
		{Name: "a", Bill: of(10, -5, 90, 0, 0, ""), PreviousBill: of(9, 0, 9, 8, 0, "")},
		{Name: "b", Bill: of(30, 1, 40, 80, 1, "EUR")},
		{Name: "c", Bill: of(20, 7, 30, 20, 2, "EUR")},
		{Name: "gone", State: StateRemoved, PreviousBill: of(50, 0, 50, 0, 0, "")},
	}
	for params, want := range map[string]string{
		"sort=month": "b c a", "sort=saved": "c b a", "sort=forecast": "a b c", "sort=budget": "c b a", "sort=cost": "c b a",
		"over_budget=1": "c", "over_budget=1&previous=1": "a",
		"removed=1": "a b c", "previous=1": "a b c", "removed=1&previous=1&sort=month": "gone a b c",
	} {
		v, _ := url.ParseQuery(params)
		q, err := ParsePeerQuery(v)
		var names []string
		for _, p := range q.Apply(peers, time.Time{}).Peers {
			names = append(names, p.Name)
		}
		if got := strings.Join(names, " "); got != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", params, got, err, want)
		}
	}
}

func TestBehindIncludesSitesNotSeenSinceARestart(t *testing.T) {
	for state, want := range map[SettingsState]int{SettingsBehind: 1, SettingsUnknown: 1, SettingsCurrent: 0, SettingsNoConsent: 0} {
		q := PeerQuery{Search: "Behind"}
		if got := q.Apply([]PeerSummary{{Settings: &Settings{State: state}}, {}}, time.Time{}).Matched; got != want {
			t.Errorf("%s: %d peers match, want %d", state, got, want)
		}
	}
}

func TestPeersThatAreUpMayNeedAttention(t *testing.T) {
	peers := []PeerSummary{
		{Name: "a", State: ConditionUp}, {Name: "b", State: ConditionUp, Warning: "x"}, {Name: "c", State: "down", Warning: "x"},
		{Name: "d", State: ConditionUp, Warning: "x", IsFailing: true},
	}
	for state, want := range map[string]string{"": "dcba", ConditionUp: "dba", HealthFailing: "d", HealthWarning: "b"} {
		q := PeerQuery{State: state, Sort: "state"}
		list, got := q.Apply(peers, time.Time{}), ""
		for _, p := range list.Peers {
			got += p.Name
		}
		if got != want || q.Check() != nil || list.States[ConditionUp] != 3 || len(list.Attention) != 2 {
			t.Errorf("state %q selects %q, and counts %v and %v", state, got, list.States, list.Attention)
		}
	}
}
