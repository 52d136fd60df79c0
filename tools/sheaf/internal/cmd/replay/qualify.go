package replay

import (
	"fmt"

	"sheaf/internal/base/brokeraddr"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/forecast"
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
		text: "To find out, adopt the broker with its certificate at one site (see docs/existing-fleet.md), " +
			"and compare that month" + lineBreak +
			`with "per 30 days" in "sheaf peer list --bill". You can also replay a capture of the same clients without TLS.`,
		quoted: "sheaf peer list --bill",
	}
}

// qualify adds what a capture shows about its broker and its LAN to the verdict. If the verdict would recommend
// an adoption whose bill replay cannot predict, it sets the text that says so.
func (r *runner) qualify(res *result, capture *forecast.Capture) {
	v := res.Verdict
	b := capture.Broker()
	res.broker = b
	scope := scopeOf(b, capture.Local(), res.BytesIn)
	v.Assumptions = append(v.Assumptions, scope...)
	crossing := res.BytesIn - capture.Local().Bytes
	v.isUnrouted = b == nil && 2*capture.Local().Unrouted > crossing
	v.setBroker(b, res.Report, &r.forecast)
	if b != nil && !b.UsesTLS && r.opts.path == "" && float64(capture.Other()) >= minSaving*float64(crossing) {
		v.Assumptions = append(v.Assumptions, fmt.Sprintf(
			"Other traffic than the broker's (%s of %s) uses the tunnel too, which needs a route (see docs/getting-started.md).",
			display.Size(float64(capture.Other())), display.Size(float64(crossing))))
	}
	recommendsCertificate := v.isEncrypted && brokeraddr.Provider(b.Name) == "" && r.opts.path == ""
	if !recommendsCertificate || b.FitsMQTT {
		return
	}
	reason := fmt.Sprintf("the TLS records of %s do not show MQTT directly over TLS", b.Server())
	doubt := "replay cannot tell what sheaf would save, because " + reason
	without := "A month without sheaf:  " + view.Priced(v.Without, r.opts.gateway.Tariff())
	res.undecided = &openQuestion{doubt: doubt, facts: append([]string{without}, scope...)}

	// The JSON keeps the figures for encrypted traffic. On another port they are those of packet mode,
	// which an adoption would not use.
	if r.forecast.Replay.Lane.Registry.IsServerPort(b.Address.Port()) {
		v.Assumptions = append(v.Assumptions, "Replay cannot tell the bill with the certificate, because "+reason+".")
	} else {
		res.Verdict = nil
		res.NoVerdict = doubt
	}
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
