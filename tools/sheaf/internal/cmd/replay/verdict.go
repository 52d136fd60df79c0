package replay

import (
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"sheaf/engine/bill"
	"sheaf/internal/base/brokeraddr"
	"sheaf/tools/replay"
	"sheaf/tools/replay/forecast"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/view"
	"sheaf/tunnel"
)

const (
	// minSaving is the smallest saving that counts as help. A smaller one is within replay's error.
	minSaving = 0.1
	// fewRecords is the number of a site's messages or packets below which the cold start of the compression matters.
	fewRecords = 100
	// notableInterval is the share of a recording from which the time between its repetitions is mentioned.
	notableInterval = 0.125
	// listedSites is how many of the most expensive sites are shown unless --events is given.
	listedSites = 3
)

// oneLink begins the assumption of a verdict without --sites.
const oneLink = "All traffic crosses one link."

// tuningFlags are the flags that change the gateways' settings, as opposed to describing the traffic or the link.
var tuningFlags = []string{
	"profile", "window", "quiet", "ack-wait", "ping-wait", "similarity", "compress", "isolate", "pad",
}

// A verdict says whether sheaf would lower the bytes of 30 days.
type verdict struct {
	Helps bool `json:"helps"`
	*forecast.Fleet
	MedianSite   forecast.Site `json:"median_site"`
	MoneyWithout float64       `json:"money_without,omitempty"`
	MoneyWith    float64       `json:"money_with,omitempty"`
	Assumptions  []string      `json:"assumptions"`

	brokers     []forecast.Broker   // brokers has the servers to adopt, from the main one on.
	others      []forecast.Broker   // others has the further servers to adopt, which are no brokers.
	routes      []netip.Addr        // routes has the servers that need a route instead.
	hidden      []string            // hidden names the brokers whose TLS hides their protocol.
	isEncrypted bool                // isEncrypted is set if the main broker's TLS was not decrypted.
	isUnrouted  bool                // isUnrouted is set if no router would forward most of the traffic.
	windows     replay.SplitWindows // windows applies if the Fleet uses split mode.
	remedy      *remedy             // remedy is nil unless a delay would save more.
}

func newVerdict(fleet *forecast.Fleet, res result, cfg *forecast.Config, tariff bill.Tariff) *verdict {
	v := &verdict{
		Helps: helps(fleet.Usage), Fleet: fleet, MedianSite: fleet.Median(),
		MoneyWithout: tariff.Of(fleet.Without).Money, MoneyWith: tariff.Of(fleet.With).Money,
		Assumptions: assumptions(fleet, res, cfg),
	}
	if fleet.IsSplit {
		v.windows = cfg.Replay.Split.Windows[0]
	}
	return v
}

// mainBroker returns the named or else the busiest broker, or nil if the input shows none.
func (v *verdict) mainBroker() *forecast.Broker {
	if len(v.brokers) == 0 {
		return nil
	}
	return &v.brokers[0]
}

// hasRange reports whether the verdict shows the month after an adoption with the certificate. A cloud provider does
// not hand out the key of its certificate.
func (v *verdict) hasRange() bool {
	hasCertificate := func(b forecast.Broker) bool { return b.UsesTLS && brokeraddr.Provider(b.Name) == "" }
	return v.WithCertificate.High > 0 && slices.ContainsFunc(v.brokers, hasCertificate)
}

func hasSessionKeys(p *replay.Report) bool { return p.Secrets != nil && p.Secrets.Met > 0 }

func helps(u forecast.Usage) bool { return float64(u.With) <= (1-minSaving)*float64(u.Without) }

func ratio(u forecast.Usage) string { return display.Ratio(float64(u.Without), float64(u.With)) }

// assumptions returns a sentence for each thing that a verdict depends on and the input does not show.
func assumptions(fleet *forecast.Fleet, res result, cfg *forecast.Config) (all []string) {
	p := res.Report
	add := func(applies bool, format string, args ...any) {
		if applies {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}
	isLog := p.Synthesised != nil
	record := "packet"
	rule := "address/24"
	if isLog {
		record = "message"
		rule = "topic:LEVEL"
	}
	add(isLog && p.Synthesised.LacksTopics,
		"Each row or record is one message. The file shows no topics, so replay cannot check that.")
	add(cfg.Rule == forecast.Rule{}, "%s For several sites, add --sites %s.", oneLink, rule)
	add(fleet.Unassigned > 0, "Traffic without a site (%s) crosses no link.", display.Count(fleet.Unassigned, record))
	add(true, "The whole month is like this recording of %s.", captureLength(p))
	all = append(all, res.TimeNotes...)
	add(fleet.Interval.Seconds() > max(notableInterval*p.Seconds, 0.5),
		"Its usual pause of %s also follows its last %s.", display.Duration(fleet.Interval.Round(time.Second)), record)
	add(fleet.Median().Records < fewRecords,
		"The compression stays as it is after so few messages. It usually improves.")
	add(fleet.AssumesLogin,
		"Connections that began before the capture have regular keepalives, and confirm only what it shows.")
	add(fleet.AssumesWaiting,
		"A client waits for each acknowledgement, as its timing suggests. If it does not, replay a message log instead.")
	add(isLog && p.Synthesised.Clients == 1,
		"Each site has one client, because the log names no others. Further clients add pings, mostly without sheaf.")
	add(isLog && cfg.ClientKeepalive > 0,
		"Clients have a keepalive of %d s, with and without sheaf (--client-keepalive).",
		cfg.ClientKeepalive/time.Second)
	add(isLog && cfg.ClientKeepalive == 0, "Clients send no pings, with or without sheaf (--client-keepalive).")
	add(hasSessionKeys(p), "Without the certificate, the hub gets the TLS session keys, as this replay did; see docs/tls.md.")
	if l := cfg.Replay.Link; l != nil && l.Carrier == tunnel.QUIC {
		add(l.Keepalive > 0, "UDP passes, and the tunnel needs a keepalive every %d s (--keepalive).",
			l.Keepalive/time.Second)
	}
	return all
}

// writeVerdict writes the answer, the month's figures, the assumptions and the next step.
func writeVerdict(w io.Writer, res result, o *options) {
	if q := res.undecided; q != nil {
		fmt.Fprintf(w, "\nNo verdict: %s.\n  %s\n%s\n", q.doubt, strings.Join(q.facts, "\n  "), pilotStep(display.LineBreak(w, "")))
		return
	}
	v := res.Verdict
	if v == nil {
		if res.NoVerdict != "" {
			fmt.Fprintf(w, "\nNo verdict: %s.\n", res.NoVerdict)
		}
		return
	}
	scope := o.monthLabel()
	format := view.Monthly
	if o.sites != "" { // A budget is for one site, so writeSites compares with it.
		format = view.Priced
	}
	tariff := o.gateway.Tariff()
	saving := func(bytes uint64) string {
		return fmt.Sprintf("%s (%s)", format(bytes, tariff), display.Ratio(float64(v.Without), float64(bytes)))
	}
	fmt.Fprintf(w, "\nVerdict: %s\n", v.answer())
	bills := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	row := func(label, figures string) { fmt.Fprintf(bills, "  %s %s:\t%s\n", scope, label, figures) }
	row("without sheaf", format(v.Without, tariff))
	row(o.settingsLabel(), saving(v.With))
	if r := v.WithCertificate; v.hasRange() {
		row(certificateLabel, fmt.Sprintf("%s (%s)", pricedRange(r, tariff), ratioRange(v.Without, r.Low, r.High)))
	}
	switch m := v.remedy; {
	case m == nil:
	case m.hasCertificate:
		row(m.label(), pricedRange(m.bytes, tariff)+", "+m.delay())
	default:
		row(m.label(), saving(m.bytes.Low)+", "+m.delay())
	}
	bills.Flush()
	if warning := v.budgetWarning(o); warning != "" {
		fmt.Fprintln(w, warning)
	}
	writeAdvice(w, res, o)
}

// certificateLabel names the month of the range for TLS.
const certificateLabel = "adopted with the certificate"

// monthLabel names the month that the verdict's figures cover.
func (o *options) monthLabel() string {
	if o.sites != "" {
		return "The fleet's month"
	}
	return "A month"
}

// writeAdvice writes a verdict's assumptions and the next step.
func writeAdvice(w io.Writer, res result, o *options) {
	fmt.Fprintln(w, "Assumed:")
	for _, sentence := range res.assumed() {
		fmt.Fprintf(w, "  %s\n", sentence)
	}
	for _, s := range nextSteps(res.Verdict, o) {
		fmt.Fprintln(w, s)
	}
}

// assumed returns the assumptions that the text and the page list below a verdict.
func (r result) assumed() []string {
	all := slices.Clone(r.Verdict.Assumptions)
	if r.hasCautions {
		all = append(all, "The log is reliable. Check the notes about it at the top of this report.")
	}
	return all
}

// helpsAt reports whether the verdict has a range, and sheaf helps at the given end of it.
func (v *verdict) helpsAt(bytes uint64) bool {
	return v.hasRange() && helps(forecast.Usage{Without: v.Without, With: bytes})
}

func (v *verdict) answer() string {
	switch {
	case (v.isEncrypted || !v.Helps) && v.helpsAt(v.WithCertificate.High):
		return "sheaf would help if you adopt the broker with its certificate."
	case v.Helps && v.isUnrouted:
		return "sheaf would help if this traffic went to a host across the link. As it is, it stays local."
	case v.Helps:
		return "sheaf would help."
	case v.helpsAt(v.WithCertificate.Low) && len(v.hidden) > 0:
		return "sheaf would probably help if you adopt the broker with its certificate."
	case v.helpsAt(v.WithCertificate.Low):
		return "sheaf would help if you adopt the broker with its certificate, and if the messages compress."
	case v.remedy != nil && v.hasRange():
		return "sheaf would help with the broker's certificate, if messages compress and may be late."
	case v.remedy != nil:
		return "sheaf would help if messages may be late."
	case v.isEncrypted && !v.hasRange():
		return "sheaf would not help much unless it decrypts TLS."
	case v.With > v.Without:
		return "sheaf would not help. It would add bytes."
	}
	return fmt.Sprintf("sheaf would not help much. It would save less than %.0f%%.", 100*minSaving)
}

// settingsLabel names the settings of the verdict.
func (o *options) settingsLabel() string {
	switch {
	case o.path != "" && o.gateway.Split == nil:
		return "with your settings, in packet mode"
	case o.path != "":
		return "with your settings, in split mode"
	case slices.ContainsFunc(tuningFlags, o.given):
		return "after init --metered, with your flags"
	}
	return "after init --metered"
}

// nextSteps says what to do about a verdict.
func nextSteps(v *verdict, o *options) []step {
	switch {
	case o.path != "":
		set := o.shell.Here("sudo sheaf set")
		text := fmt.Sprintf(`Next: "%s" shows and changes the settings; see docs/lower-the-bill.md.`, set)
		return []step{{text: text, quoted: set}}
	case v.remedy != nil:
		return []step{v.setupAdvice(), v.remedy.step()}
	case v.Helps || v.isEncrypted || v.helpsAt(v.WithCertificate.Low):
		return []step{v.setupAdvice()}
	}
	return []step{newStep("Next: docs/reference/guarantees.md describes the traffic that gains little, and why.")}
}

// writeSites writes the most expensive sites, the median one and the fleet.
func writeSites(w io.Writer, res result, o *options) {
	v := res.Verdict
	if v == nil {
		return
	}
	tariff := o.gateway.Tariff()
	t := display.NewTable("in 30 days", "site", "\twithout sheaf", "\twith sheaf", "\tratio")
	t.SetKeys(1)
	row := func(label, name string, u forecast.Usage) {
		name = display.Shorten(display.Escape(name), view.MaxTopicWidth)
		t.Add(label, name, view.Priced(u.Without, tariff), view.Priced(u.With, tariff), ratio(u))
	}
	limit := listedSites
	if o.given("events") {
		limit = o.events
	}
	label := "most expensive"
	for _, s := range v.Sites[:min(limit, len(v.Sites))] {
		row(label, s.Name, s.Usage)
		label = ""
	}
	row("median", v.MedianSite.Name, v.MedianSite.Usage)
	row("fleet", display.Count(uint64(len(v.Sites)), "site"), v.Usage)
	writeHeaded(w, "The sites "+o.settingsLabel()+encryptionNote(res.Report), t.Write)

	var worse, overBudget uint64
	for _, s := range v.Sites {
		if s.With > s.Without {
			worse++
		}
		if s.With > uint64(tariff.Budget) {
			overBudget++
		}
	}
	if worse > 0 {
		fmt.Fprintf(w, "  %s would need more bytes with sheaf than without.\n", display.Count(worse, "site"))
	}
	if tariff.Budget > 0 {
		fmt.Fprintf(w, "  With sheaf, %s would exceed the budget of %s.\n",
			display.Count(overBudget, "site"), display.Size(float64(tariff.Budget)))
	}
}
