package bridge

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"sheaf/internal/base/mqttpacket"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/mosquitto"
)

// This file has what --install says about the bridge that it has installed.

const (
	// A round trip is long from longRoundTrip, if the limit on messages in flight then carries less
	// than lowRate messages a second.
	longRoundTrip = 200 * time.Millisecond
	lowRate       = 100
	// The suggested limit carries ampleRate messages a second, and is a multiple of limitStep.
	ampleRate = 200
	limitStep = 50
)

// describeRate warns in advance if few messages in flight and a long round trip make the bridge slow.
func (in *installer) describeRate(ctx context.Context, w io.Writer) {
	s, _ := in.site.askGateway(ctx) // Without a gateway, the round trip is unknown.
	var roundTrip time.Duration
	for i := range s.Peers {
		roundTrip = max(roundTrip, s.Peers[i].RTT)
	}
	limit := in.recipe.ExpectedInflight(in.plan.Setting)
	isConfirmed := s.Bridge != nil && s.Bridge.Inflight.Limit != 0 && in.recipe.UsesMQTT5(in.plan.Setting)
	if isConfirmed {
		limit = mosquitto.Inflight{Limit: int(s.Bridge.Inflight.Limit), IsCentral: s.Bridge.Inflight.IsCentral}
	}
	fmt.Fprint(w, rateAdvice(roundTrip, limit, isConfirmed))
}

// rateAdvice returns the lines for a slow bridge, or "". isConfirmed says that the limit is that of a connection.
func rateAdvice(roundTrip time.Duration, in mosquitto.Inflight, isConfirmed bool) string {
	rate := float64(in.Limit) / roundTrip.Seconds()
	if in.Limit == 0 || roundTrip < longRoundTrip || rate >= lowRate {
		return ""
	}
	limit := "the site sends"
	where := "the site's mosquitto.conf, and repeat this command"
	if in.IsCentral {
		limit = "the central broker permits"
		where = "the central mosquitto, and restart it"
	}
	if in.IsCentral && !isConfirmed {
		limit = "a central mosquitto by default permits"
	}
	needed := min(math.Ceil(ampleRate*roundTrip.Seconds()/limitStep)*limitStep, math.MaxUint16)
	return fmt.Sprintf("A round trip takes %s, and %s %s in flight, so the bridge carries at most %.0f messages a second.\n"+
		"For %d a second, set \"max_inflight_messages %.0f\" in %s.\n",
		display.Milliseconds(roundTrip), limit, display.Count(uint64(in.Limit), "message"),
		math.Ceil(rate), ampleRate, needed, where)
}

// describe says what the bridge forwards.
func describe(w io.Writer, r mosquitto.Recipe, s mosquitto.Setting) {
	out, in := r.Topics()
	fmt.Fprintf(w, "The bridge sends %s to %s, and receives %s.\n",
		strings.Join(out, ", "), r.Address, cmp.Or(strings.Join(in, ", "), "nothing"))
	if len(r.Retired) > 0 {
		fmt.Fprintf(w, "The removal of %s is not finished. Repeat this command while the bridge is connected.\n",
			strings.Join(r.Retired, ", "))
	}
	if slices.Contains(out, "#") {
		fmt.Fprintln(w, "The filter # matches no topic that begins with $. Those go out only if --out names them.")
	}
	if renamed := r.Renamed(s); len(renamed) > 0 {
		fmt.Fprintf(w, "The gateway cannot guard this bridge's retained commands, "+
			"so what devices publish on %s arrives below %s. To avoid that, choose --out.\n",
			strings.Join(renamed, ", "), mosquitto.CopyPrefix)
	}
	fmt.Fprintf(w, "Messages above %s are dropped.\n", display.Size(float64(r.MaxPayload())))
	const withoutMQTT5 = "messages lose their properties and their expiry, and its refusals are not seen."
	switch {
	case r.Refused.MQTT5:
		fmt.Fprintln(w, "The central broker does not accept MQTT 5, so "+withoutMQTT5)
	case !r.UsesMQTT5(s) && !r.Managed && r.Overlapping() != nil:
		fmt.Fprintf(w, "In MQTT 5, a message that matches both %s would arrive twice.\n",
			strings.Join(r.Overlapping(), " and "))
		fallthrough
	case !r.UsesMQTT5(s):
		fmt.Fprintln(w, "The bridge uses MQTT 3.1.1 with the central broker, so "+withoutMQTT5)
	}
	if pair := mqttpacket.Overlapping(r.Arriving()); pair != nil && !r.DependsOnDuplicates(s) {
		fmt.Fprintf(w, "A command that matches both %s can arrive twice. "+
			"A central mosquitto prevents that with \"allow_duplicate_messages false\".\n", strings.Join(pair, " and "))
	}
	switch {
	case r.ReportsState(s):
		fmt.Fprintf(w, "The central broker retains 1 on %s while the bridge is connected, and otherwise 0.\n",
			r.StateTopic())
	case r.Refused.State:
		fmt.Fprintf(w,
			"The central broker refuses %s, so it does not show when this site goes dark. Permit that topic, and repeat this command.\n",
			r.StateTopic())
	}
	for _, name := range []string{
		"autosave_interval", "max_queued_messages", "max_queued_bytes",
		"message_size_limit", "max_packet_size", "max_inflight_messages", "allow_duplicate_messages",
	} {
		if s.Own.Has(name) {
			fmt.Fprintf(w, "mosquitto's own files set %s to %s, which stays in effect.\n", name, s.Own.Get(name))
		}
	}
}
