package health

import (
	"cmp"
	"fmt"

	"sheaf/engine/status"
	"sheaf/internal/base/advice"
)

const (
	seeSite = `"%s" at the site says more`
	// codeNoQoS is the reason code with which a broker refuses a QoS (MQTT 5.0 section 2.4).
	codeNoQoS = 0x9b
)

// judgeBridge adds the problem of a bridge that stores and forwards. site is empty if the bridge is on this host.
func judgeBridge(a *answers, b status.Bridge, site string) {
	if problem, fix := ExplainBridge(b, site); problem != "" {
		a.no(remedy{Text: fix}, "the bridge at %s %s", cmp.Or(site, "this site"), problem)
	}
}

// ExplainBridge returns a predicate that describes a bridge's condition, and the fix. Both are empty if
// nothing is wrong. A hub knows only the condition, and the central broker's limit if that is the cause.
// site is empty for this host.
func ExplainBridge(b status.Bridge, site string) (problem string, fix advice.Text) {
	doctor := advice.On(site, "sheaf doctor")
	switch b.Condition {
	case status.BridgeStalled:
		return "is stalled: it is connected, but does not send the messages that the site's broker has accepted",
			advice.Textf(`run "%s" at the site, which restarts mosquitto and keeps its queue`,
				advice.On(site, "sheaf bridge --install"))
	case status.BridgeDisconnected:
		return "is not connected to the central broker, although the tunnel is up",
			advice.Textf("check the central broker and the site's account there; "+seeSite, doctor)
	case status.BridgeSilent:
		return "forwards nothing, because the site's mosquitto is not connected to its gateway",
			advice.Textf(`start mosquitto at the site, or run "%s" there; `+seeSite,
				advice.On(site, "sheaf bridge --remove"), doctor)
	case status.BridgeBehind:
		return explainBehind(b, site)
	case status.BridgeDropping:
		return explainDropping(b.Refusal, site)
	case status.BridgeRefused:
		return explainRefusal(b.Refusal, site)
	}
	return "", fix
}

func explainBehind(b status.Bridge, site string) (problem string, fix advice.Text) {
	problem = "is behind: its messages wait too long"
	if b.Waiting > 0 {
		problem = "is behind: its oldest message has waited at least " + duration(b.Waiting)
	}
	switch in := b.Inflight; {
	case in.Needed == 0:
		return problem, advice.Plain("unless it is catching up after an outage, send less, " +
			"or check the link's rate, the central broker's load and both brokers' max_inflight_messages")
	case in.IsCentral:
		return fmt.Sprintf("%s, because the central broker permits only %s per round trip",
				problem, count(uint64(in.Limit), "message")),
			advice.Textf(
				`set "max_inflight_messages %d" in the central mosquitto and restart it; other brokers call that limit Receive Maximum`,
				in.Needed)
	default:
		return fmt.Sprintf("%s, because the site sends only %s per round trip",
				problem, count(uint64(in.Limit), "message")),
			advice.Textf(
				`unless a provider's quota forbids that rate, set "max_inflight_messages %d" in the site's mosquitto.conf, and run "%s"`,
				in.Needed, advice.On(site, "sheaf bridge --install"))
	}
}

func explainDropping(r status.BridgeRefusal, site string) (problem string, fix advice.Text) {
	install := advice.On(site, "sheaf bridge --install --max-size SIZE")
	problem = "has dropped a message in the last " + duration(status.Recent) + ", because it was too large for "
	switch {
	case r.Code == 0:
		return problem + "the receiving broker", advice.Textf(
			"send smaller messages, or raise that broker's limit; "+seeSite,
			advice.On(site, "sheaf doctor"),
		)
	case r.IsCommand:
		return fmt.Sprintf("%sthe site's broker; its topic was %q", problem, r.Topic),
			advice.Textf(`send smaller commands, or raise the site's limit with "%s" and in mosquitto's own files`,
				install)
	}
	return fmt.Sprintf("%sthe central broker; its topic was %q", problem, r.Topic),
		advice.Textf(`send smaller messages, or raise message_size_limit and max_packet_size at the central broker; if you give its limit to "%s" at the site, such messages do not cross the link`,
			install)
}

func explainRefusal(r status.BridgeRefusal, site string) (problem string, fix advice.Text) {
	reason, cure := explainCode(r.Code, fixPermit)
	broker := "the central broker"
	if r.IsCommand {
		broker = "the site's broker"
	}
	switch {
	case r.Code == 0:
		return "does not deliver everything, because a broker refuses a message, a subscription or QoS 1",
			advice.Textf(seeSite, advice.On(site, "sheaf doctor"))
	case r.IsSubscription:
		return fmt.Sprintf("receives nothing on %q, because %s refuses that filter: %s", r.Topic, broker, reason),
			advice.Textf(`permit the filter there, or choose another with "%s"`,
				advice.On(site, "sheaf bridge --install --in FILTER"))
	case r.Code == codeNoQoS && !r.IsCommand:
		return "can lose messages, because the central broker does not accept QoS 1",
			advice.Plain("permit QoS 1 there; in mosquitto, remove max_qos")
	}
	return fmt.Sprintf("has dropped a message on %q in the last %s, because %s refuses it: %s",
		r.Topic, duration(status.Recent), broker, reason), cure.Text
}
