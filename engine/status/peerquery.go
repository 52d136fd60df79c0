package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"sheaf/internal/base/usertext"
	"sheaf/tunnel/peering"
)

// maxSearch limits the length of a search in bytes, and with it the work for each peer.
const maxSearch = 512

// PeerStates lists the values of [PeerSummary.State], with those that need attention first.
var PeerStates = []string{
	ConditionFault, string(peering.StateRefused), string(peering.StateSilent), string(peering.StateDown),
	string(peering.StateConnecting), string(peering.StateStandby), ConditionUp,
}

// PeerHealths lists the results of [PeerSummary.Health], with those that need attention first.
var PeerHealths = []string{
	HealthFailing, ConditionFault, string(peering.StateRefused), string(peering.StateSilent), string(peering.StateDown),
	string(peering.StateConnecting), HealthWarning, string(peering.StateStandby), ConditionUp,
}

// PeerSortKeys lists the values of [PeerQuery.Sort].
var PeerSortKeys = []string{
	"name", "state", "seen", "version", "bytes", "savings", "month", "saved", "cost", "forecast", "budget",
}

// orders holds a comparison for each of PeerSortKeys that billOrders lacks.
var orders = map[string]func(a, b *PeerSummary) int{
	"name": func(a, b *PeerSummary) int { return compareNatural(a.Name, b.Name) },
	"state": func(a, b *PeerSummary) int {
		return slices.Index(PeerHealths, a.Health()) - slices.Index(PeerHealths, b.Health())
	},
	"seen":    func(a, b *PeerSummary) int { return a.Heard.Compare(b.Heard) },
	"version": func(a, b *PeerSummary) int { return compareNatural(a.Version, b.Version) },
	"bytes":   func(a, b *PeerSummary) int { return cmp.Compare(b.Link, a.Link) },
	"savings": func(a, b *PeerSummary) int { return cmp.Compare(ratio(b), ratio(a)) },
}

// billOrders holds the comparisons of bills. Each puts the highest figure first.
var billOrders = map[string]func(a, b *Bill) int{
	"month":    func(a, b *Bill) int { return cmp.Compare(b.Link, a.Link) },
	"saved":    func(a, b *Bill) int { return cmp.Compare(b.Saved, a.Saved) },
	"forecast": func(a, b *Bill) int { return cmp.Compare(b.Forecast, a.Forecast) },
	"budget":   func(a, b *Bill) int { return cmp.Compare(budgetShare(b), budgetShare(a)) },
	"cost": func(a, b *Bill) int { // Currencies cannot be compared, so each forms a group.
		return cmp.Or(strings.Compare(b.Currency, a.Currency), cmp.Compare(b.Cost, a.Cost))
	},
}

// budgetShare returns the forecast as a fraction of the budget. Without a budget it is negative,
// so that such peers come last.
func budgetShare(b *Bill) float64 {
	if b.Budget == 0 {
		return -1
	}
	return float64(b.Forecast) / float64(b.Budget)
}

func ratio(p *PeerSummary) float64 { return float64(p.Plain) / float64(max(p.Link, 1)) }

// A PeerQuery selects and orders peers. The zero PeerQuery lists all of them by name. The
// status page and "sheaf peer list" both use it, so the same query gives them the same rows.
type PeerQuery struct {
	// Search holds words that must all match. A word matches a part of a peer's name, version,
	// fingerprint, remote address or subnets, in any letter case. An IP address matches only the
	// peer that has it, either in a subnet or as its remote address. A [SettingsState] also matches the
	// peers that have it. [SettingsBehind] includes [SettingsUnknown], because a hub that has restarted
	// cannot tell whether an offline site has its settings.
	Search string
	// State is empty or one of PeerHealths. It selects the peers with that state or that health.
	State string
	// OverBudget selects only the peers whose forecast exceeds their budget.
	OverBudget bool
	// Previous makes OverBudget, Removed and Sort use the previous month's bills.
	Previous bool
	// Removed also lists the former peers that have a bill, in the state [StateRemoved].
	Removed bool
	// Sort is empty or one of PeerSortKeys. Ties are ordered by name.
	Sort    string
	Reverse bool
	// Offset skips rows, and Limit caps their number unless it is zero.
	Offset, Limit int
}

// A PeerList is the result of a query.
type PeerList struct {
	// At is the gateway's time when it made the list.
	At time.Time `json:"at"`
	// States counts all peers by state, and Matched counts those that the query selects.
	States  map[string]int `json:"states"`
	Matched int            `json:"matched"`
	// Attention counts the peers that are up but need it, by their [PeerSummary.Health].
	Attention map[string]int `json:"attention,omitempty"`
	// Offset is the position of the first row among the selected peers.
	Offset int           `json:"offset"`
	Peers  []PeerSummary `json:"peers"`
	// Settings counts all peers for which the gateway has settings, by the state of those.
	Settings map[SettingsState]int `json:"settings,omitempty"`
	// Bills sums the bills of all peers, whatever the query.
	Bills *Bills `json:"bills,omitempty"`
	// OtherReplicas is [Gateway.OtherReplicas].
	OtherReplicas int `json:"other_replicas,omitempty"`
}

// BillOf returns the peer's bill for the month that the query is about.
func (q *PeerQuery) BillOf(p *PeerSummary) *Bill {
	if q.Previous {
		return &p.PreviousBill
	}
	return &p.Bill
}

// SortsByBill reports whether Sort names a figure of the bill.
func (q *PeerQuery) SortsByBill() bool { return billOrders[q.Sort] != nil }

// Check returns an error unless the query is valid.
func (q *PeerQuery) Check() error {
	switch {
	case len(q.Search) > maxSearch:
		return fmt.Errorf("the search is longer than %d bytes", maxSearch)
	case q.State != "" && !slices.Contains(PeerHealths, q.State):
		return fmt.Errorf("state %q: expected one of %s", q.State, strings.Join(PeerHealths, ", "))
	case q.Sort != "" && !slices.Contains(PeerSortKeys, q.Sort):
		return fmt.Errorf("sort %q: expected one of %s", q.Sort, strings.Join(PeerSortKeys, ", "))
	case q.Offset < 0 || q.Limit < 0:
		return fmt.Errorf("%d rows: expected 0 or more", min(q.Offset, q.Limit))
	}
	return nil
}

// Values returns the query as URL parameters.
func (q *PeerQuery) Values() url.Values {
	return url.Values{
		"search":      {q.Search},
		"state":       {q.State},
		"sort":        {q.Sort},
		"reverse":     {strconv.FormatBool(q.Reverse)},
		"offset":      {strconv.Itoa(q.Offset)},
		"limit":       {strconv.Itoa(q.Limit)},
		"over_budget": {strconv.FormatBool(q.OverBudget)},
		"previous":    {strconv.FormatBool(q.Previous)},
		"removed":     {strconv.FormatBool(q.Removed)},
	}
}

// ParsePeerQuery is the inverse of [PeerQuery.Values]. Missing parameters take their zero values.
func ParsePeerQuery(v url.Values) (q PeerQuery, err error) {
	q.Search = v.Get("search")
	q.State = usertext.Keyword(v.Get("state"))
	q.Sort = usertext.Keyword(v.Get("sort"))
	for name, flag := range map[string]*bool{
		"reverse":     &q.Reverse,
		"over_budget": &q.OverBudget,
		"previous":    &q.Previous,
		"removed":     &q.Removed,
	} {
		if *flag, err = strconv.ParseBool(cmp.Or(v.Get(name), "false")); err != nil {
			return q, fmt.Errorf("%s %q: expected true or false", name, v.Get(name))
		}
	}
	for name, n := range map[string]*int{"offset": &q.Offset, "limit": &q.Limit} {
		if *n, err = strconv.Atoi(cmp.Or(v.Get(name), "0")); err != nil {
			return q, fmt.Errorf("%s %q: expected a number of rows", name, v.Get(name))
		}
	}
	return q, q.Check()
}

// Apply runs a valid query on peers, which it does not modify. If the offset is past the end, for
// example because peers were removed, the list starts again from the first row.
func (q *PeerQuery) Apply(peers []PeerSummary, now time.Time) PeerList {
	list := PeerList{At: now, States: map[string]int{}, Attention: map[string]int{}, Peers: []PeerSummary{}}
	terms := parseSearch(q.Search)
	var rows []*PeerSummary
	for i := range peers {
		p := &peers[i]
		if p.State == StateRemoved && (!q.Removed || q.BillOf(p).Link == 0) {
			continue
		}
		list.States[p.State]++
		if health := p.Health(); health != p.State {
			list.Attention[health]++
		}
		if p.Settings != nil {
			if list.Settings == nil {
				list.Settings = map[SettingsState]int{}
			}
			list.Settings[p.Settings.State]++
		}
		hasState := q.State == "" || q.State == p.State || q.State == p.Health()
		if hasState && (!q.OverBudget || q.BillOf(p).OverBudget) && matchesAll(p, terms) {
			rows = append(rows, p)
		}
	}
	order := orders[cmp.Or(q.Sort, "name")]
	if byBill := billOrders[q.Sort]; byBill != nil {
		order = func(a, b *PeerSummary) int { return byBill(q.BillOf(a), q.BillOf(b)) }
	}
	slices.SortFunc(rows, func(a, b *PeerSummary) int {
		switch c := order(a, b); {
		case c == 0:
			return compareNatural(a.Name, b.Name)
		case q.Reverse:
			return -c
		default:
			return c
		}
	})
	list.Matched = len(rows)
	if q.Offset < len(rows) {
		list.Offset = q.Offset
		rows = rows[q.Offset:]
	}
	if q.Limit > 0 {
		rows = rows[:min(q.Limit, len(rows))]
	}
	for _, p := range rows {
		list.Peers = append(list.Peers, *p)
	}
	return list
}

// A term is one word of a search, in lower case. Its address is valid if the word is one.
type term struct {
	text    string
	address netip.Addr
}

func parseSearch(search string) (terms []term) {
	for word := range strings.FieldsSeq(strings.ToLower(search)) {
		address, _ := netip.ParseAddr(word)
		terms = append(terms, term{word, address})
	}
	return terms
}

func matchesAll(p *PeerSummary, terms []term) bool {
	return !slices.ContainsFunc(terms, func(t term) bool { return !t.matches(p) })
}

// minFingerprintPart is the length of one group of a fingerprint. Shorter words would match the
// fingerprints of unrelated peers by chance.
const minFingerprintPart = 7

func (t term) matches(p *PeerSummary) bool {
	if t.address.IsValid() {
		remote, _ := netip.ParseAddrPort(p.Remote)
		return p.Name == t.text || remote.Addr().Unmap() == t.address ||
			slices.ContainsFunc(p.Allowed, func(subnet netip.Prefix) bool { return subnet.Contains(t.address) })
	}
	in := func(s string) bool { return strings.Contains(strings.ToLower(s), t.text) }
	isState := p.Settings != nil && string(p.Settings.State) == t.text
	mayBeBehind := p.Settings != nil && p.Settings.State == SettingsUnknown && t.text == string(SettingsBehind)
	inFingerprint := len(t.text) >= minFingerprintPart && in(p.Fingerprint)
	return isState || mayBeBehind || inFingerprint || in(p.Name) || in(p.Version) || in(p.Remote) ||
		slices.ContainsFunc(p.Allowed, func(subnet netip.Prefix) bool { return in(subnet.String()) })
}

// compareNatural orders text so that "site-2" comes before "site-10": of two runs of digits, the
// shorter one is less.
func compareNatural(a, b string) int {
	for a != "" && b != "" {
		n := max(countDigits(a), 1)
		m := max(countDigits(b), 1)
		if n != m && isDigit(a[0]) && isDigit(b[0]) {
			return n - m
		}
		if c := strings.Compare(a[:n], b[:m]); c != 0 {
			return c
		}
		a, b = a[n:], b[m:]
	}
	return len(a) - len(b)
}

func countDigits(s string) (n int) {
	for n < len(s) && isDigit(s[n]) {
		n++
	}
	return n
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
