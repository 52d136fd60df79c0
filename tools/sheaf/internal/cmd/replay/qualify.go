package replay

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"sheaf/tools/replay"
	"sheaf/tools/replay/forecast"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/view"
)

// An openQuestion says why replay cannot tell what sheaf would save, and what it does know.
type openQuestion struct {
	doubt string
	facts []string
}

// pilotStep says how to answer an openQuestion. lineBreak joins the halves of its long text.
func pilotStep(lineBreak string) step {
	return step{
		text: "To find out, add --broker if that server is your broker, or --keylog with its session keys. " +
			"You can also adopt it" + lineBreak +
			`at one site (see docs/existing-fleet.md), and compare "per 30 days" in "sheaf peer list --bill".`,
		quoted: "sheaf peer list --bill",
	}
}

// qualify adds what a capture shows about its brokers and its LAN to the verdict. It takes the verdict back if all
// depends on a server with TLS that need not be a broker.
func (r *runner) qualify(res *result, capture *forecast.Capture) {
	v := res.Verdict
	v.brokers = capture.Brokers()
	other, local := capture.Other(), capture.Local()
	b := v.mainBroker()
	if other.MayHideBroker {
		b = other.Busiest
	}
	scope := scopeOf(b, local, res.BytesIn)
	if other.MayHideBroker && r.opts.path == "" {
		res.Verdict = nil
		res.NoVerdict = fmt.Sprintf(
			"replay cannot tell what sheaf would save, because the TLS records of %s show no broker's keepalives", b.Server())
		without := "A month without sheaf:  " + view.Priced(v.Without, r.opts.gateway.Tariff())
		res.undecided = &openQuestion{doubt: res.NoVerdict, facts: append([]string{without}, scope...)}
		return
	}

	crossing := res.BytesIn - local.Bytes
	v.isUnrouted = b == nil && 2*local.Unrouted > crossing
	v.isEncrypted = b != nil && b.UsesTLS && !hasSessionKeys(res.Report)
	v.hidden = hiddenServers(v.encryptedBrokers(res.Report))
	v.Assumptions = append(v.Assumptions, scope...)
	v.others = capture.OtherServers()
	v.routes = other.Routes
	if r.forecast.AdoptsBrokers {
		v.Assumptions = append(v.Assumptions, v.otherTraffic(other, crossing)...)
	}
	v.Assumptions = append(v.Assumptions, v.encryption(res.Report, &r.forecast)...)
}

// otherTraffic returns the sentences about the traffic that no adoption moves, if that matters. crossing has all the
// bytes of the recording that cross the link.
func (v *verdict) otherTraffic(other forecast.OtherTraffic, crossing uint64) (sentences []string) {
	describe := func(bytes uint64) string {
		return fmt.Sprintf("(%s of %s)", display.Size(float64(bytes)), display.Size(float64(crossing)))
	}
	matters := func(bytes, month uint64) bool {
		return bytes > 0 && float64(bytes)/float64(crossing)*float64(v.Without) >= minSaving*float64(month)
	}

	routed := other.Bytes - other.Direct
	if len(v.brokers) > 0 && (len(other.Routes) > 0 || matters(routed, v.Without)) {
		sentences = append(sentences, fmt.Sprintf(
			"Other traffic than the broker's %s uses the tunnel too, which needs a route (see docs/getting-started.md).",
			describe(routed)))
	}

	// Little of the recording can be much of the month with sheaf.
	if !matters(other.Direct, min(v.Without, v.With, cmp.Or(v.WithCertificate.Low, v.With))) {
		return sentences
	}
	sentence := "Traffic with other servers " + describe(other.Direct) + " passes beside the tunnel, and counts in full."
	if b := other.Busiest; b != nil {
		sentence += fmt.Sprintf(" If %v is a broker, add --broker %[1]v.", b.Address)
	}
	return append(sentences, sentence)
}

// encryption returns the sentences that say what the verdict assumes about TLS, and what would narrow its range.
func (v *verdict) encryption(p *replay.Report, cfg *forecast.Config) (sentences []string) {
	switch {
	case v.hasRange():
	case v.isEncrypted:
		return []string{"TLS stays encrypted. To predict the bill with decryption, replay a message log."}
	default:
		return nil
	}

	text := "A range runs from typical bodies to ones that do not compress"
	if len(v.encryptedBrokers(p)) == 0 {
		text = "A range runs from a certificate with short signatures to one with long ones"
	}
	if short := cfg.Replay.Split.ShortKeepalive; short > 0 {
		text += fmt.Sprintf(", the latter with a keepalive every %d s", short/time.Second)
	}
	if !hasSessionKeys(p) {
		text = "Without the certificate, TLS stays encrypted. " + text
	}
	sentences = append(sentences, text+".")

	if len(v.hidden) > 0 {
		sentences = append(sentences, fmt.Sprintf(
			"TLS hides the protocol of %s, so the devices' keepalives cross the link at the high end. "+
				"To narrow the range, capture the devices' handshakes too, and add their session keys with --keylog.",
			strings.Join(v.hidden, " and ")))
	}
	return sentences
}

// encryptedBrokers returns the brokers with TLS that the replay has not decrypted entirely.
func (v *verdict) encryptedBrokers(p *replay.Report) []forecast.Broker {
	keysFit := p.Directions.Up.TLS.Records+p.Directions.Down.TLS.Records > 0
	return slices.DeleteFunc(slices.Clone(v.brokers), func(b forecast.Broker) bool { return !b.UsesTLS || (b.HasKeys && keysFit) })
}

// hiddenServers returns the HOST:PORT of each broker whose TLS records do not show its protocol.
func hiddenServers(encrypted []forecast.Broker) (all []string) {
	for _, b := range encrypted {
		if !b.FitsMQTT {
			all = append(all, b.Server())
		}
	}
	return all
}

// scopeOf returns the sentences that say which of a capture's bytes count. b may be nil.
func scopeOf(b *forecast.Broker, local forecast.LocalTraffic, total uint64) (sentences []string) {
	countsAnyway := func(kind string, bytes uint64) {
		if bytes > 0 {
			sentences = append(sentences, fmt.Sprintf(
				"%s (%s of %s) would not cross the link, but counts as if it did.",
				kind, display.Size(float64(bytes)), display.Size(float64(total))))
		}
	}
	if b != nil && b.IsLocal {
		sentences = append(sentences, "The broker is in its clients' LAN, but counts as if it were across the link.")
	} else {
		countsAnyway("Multicast, broadcast, loopback or link-local traffic", local.Unrouted)
		countsAnyway("Traffic within one LAN", local.Subnet)
	}
	if local.Bytes == 0 {
		return sentences
	}
	sentence := fmt.Sprintf("Local traffic (%s of %s) is left out",
		display.Size(float64(local.Bytes)), display.Size(float64(total)))
	if local.Busiest.IsValid() {
		sentence += fmt.Sprintf(", such as that of %v. If that is your broker, add --broker", local.Busiest)
	}
	return append(sentences, sentence+".")
}
