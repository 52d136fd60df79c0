package mosquitto

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"sheaf/engine/bridge"
	"sheaf/internal/base/mqttpacket"
)

// This file decides what a bridge uses, given both brokers and the gateway between them.

const (
	// defaultInflight is mosquitto's default for max_inflight_messages.
	defaultInflight = 20
	// managedInflight stays below AWS's 100 messages a second, if a round trip takes 50 ms.
	managedInflight = 5
	// raisedInflight is more than the retained messages of a site.
	raisedInflight = 10000
)

// IsRelayed reports whether the bridge's connection passes through the gateway, which cannot change one with TLS.
func (r Recipe) IsRelayed(s Setting) bool { return s.GatewayPort != 0 && !r.TLS }

// UsesMQTT5 reports whether the bridge can use MQTT 5 without losing or blocking commands. mosquitto 2.0 cannot keep a
// session in MQTT 5, and no release refuses a large command in a way that other brokers accept, so commands need the
// relay. A managed broker may hang up, and would override the limit on messages in flight.
//
// In MQTT 5, mosquitto sends and queues a message once for each filter that it matches, so such a bridge uses MQTT 3.1.1.
// If the central broker does so even then, as mosquitto 2.1 does, only MQTT 5 lets the relay recognise its duplicates.
func (r Recipe) UsesMQTT5(s Setting) bool {
	_, in := r.Topics()
	keepsLimits := s.Release.Major != 0 && !s.Release.OutrunsInflightLimit() && !s.hasOwnInflight()
	needsIdentifiers := r.GetsDuplicates && mqttpacket.Overlapping(r.Arriving()) != nil
	avoidsDuplicates := r.Overlapping() != nil && !needsIdentifiers
	return !r.Managed && !r.Refused.MQTT5 && !avoidsDuplicates && (r.IsRelayed(s) || (len(in) == 0 && keepsLimits))
}

// DependsOnDuplicates reports whether GetsDuplicates chooses the bridge's protocol. The test for it needs the state.
func (r Recipe) DependsOnDuplicates(s Setting) bool {
	r.GetsDuplicates = true
	return mqttpacket.Overlapping(r.Arriving()) != nil && r.UsesMQTT5(s) && r.ReportsState(s)
}

// Overlapping returns two filters of one direction that a topic can both match, or nil.
func (r Recipe) Overlapping() []string {
	out, _ := r.Topics()
	if pair := mqttpacket.Overlapping(out); pair != nil {
		return pair
	}
	return mqttpacket.Overlapping(r.Arriving())
}

// sendsOverlapping reports whether a device's message can match two of the filters that go out.
func (r Recipe) sendsOverlapping(s Setting) bool {
	out, _ := r.Topics()
	return mqttpacket.Overlapping(slices.Concat(out, r.Renamed(s))) != nil
}

// IsGuarded reports whether the gateway keeps the site's copies of retained commands from
// returning to the central broker.
func (r Recipe) IsGuarded(s Setting) bool { return r.IsRelayed(s) && s.GatewayGuards }

// Renamed returns the filters whose topics go out below [CopyPrefix]. mosquitto does not return a command when it
// arrives, but it sends all matching retained messages whenever it connects. A filter cannot exclude topics or retained
// messages, so without the gateway only renaming keeps an old command from replacing a newer one.
func (r Recipe) Renamed(s Setting) []string {
	out, in := r.Topics()
	if r.IsGuarded(s) || !slices.Contains(out, "#") {
		return nil
	}
	return slices.DeleteFunc(slices.Concat(in, r.Retired), func(filter string) bool {
		return !mqttpacket.Covers("#", filter)
	})
}

// ReportsState reports whether the bridge publishes on [Recipe.StateTopic]. A managed broker may forbid the topic,
// so there it does so only if nothing else keeps mosquitto from stalling.
func (r Recipe) ReportsState(s Setting) bool {
	hasOtherCure := r.IsRelayed(s) && !s.hasOwnInflight()
	return !r.Refused.State && (!r.Managed || (s.Release.StallsOnRetained() && !hasOtherCure))
}

// stallsAtLimit reports whether the bridge stalls once the site has max_inflight_messages retained messages. The
// CONNACK of MQTT 5 prevents that, and so does the acknowledgement of the state.
func (r Recipe) stallsAtLimit(s Setting) bool {
	return s.Release.StallsOnRetained() && !r.UsesMQTT5(s) && !r.ReportsState(s)
}

// CanStall reports whether mosquitto's own limit on messages in flight lets retained messages stall the bridge.
func (r Recipe) CanStall(s Setting) bool {
	return r.stallsAtLimit(s) && s.Own.number("max_inflight_messages") > 0
}

// SendsSingly reports whether the bridge must wait for each acknowledgement, which leaves nothing to batch.
func (r Recipe) SendsSingly(s Setting) bool {
	return r.Managed && s.Release.OutrunsInflightLimit() && !s.hasOwnInflight() && !r.stallsAtLimit(s)
}

// OutrunsQuota reports whether nothing limits the rate at which a managed broker gets a backlog.
func (r Recipe) OutrunsQuota(s Setting) bool {
	return r.Managed && r.stallsAtLimit(s) && !r.IsRelayed(s) && !s.hasOwnInflight()
}

// BlocksOnLargeCommand reports whether a command above mosquitto's own max_packet_size would block the bridge.
func (r Recipe) BlocksOnLargeCommand(s Setting) bool {
	_, in := r.Topics()
	limit := s.Own.number("max_packet_size")
	return !r.IsRelayed(s) && len(in) > 0 && limit > 0 && limit < MaxMaxSize && !(r.Managed && limit >= r.maxPacket())
}

func (s Setting) hasOwnInflight() bool { return s.Own.Has("max_inflight_messages") }

// An Inflight is a limit on the messages that a bridge has in flight.
type Inflight struct {
	Limit int
	// IsCentral is true if the central broker sets it, and false if the site does.
	IsCentral bool
}

// ExpectedInflight returns the limit with a central mosquitto that has its defaults. It is zero if there is none, or if
// it serves a managed broker's quota.
func (r Recipe) ExpectedInflight(s Setting) Inflight {
	own := s.Own.number("max_inflight_messages")
	switch isOutrun := s.Release.OutrunsInflightLimit(); {
	case r.Managed, isOutrun && !r.IsRelayed(s):
		return Inflight{}
	case r.UsesMQTT5(s) && (own == 0 || own >= defaultInflight):
		return Inflight{Limit: defaultInflight, IsCentral: true}
	case s.hasOwnInflight():
		return Inflight{Limit: own}
	case isOutrun && !r.stallsAtLimit(s):
		return Inflight{}
	}
	return Inflight{Limit: defaultInflight}
}

// Arriving returns filters for the topics on which commands arrive. Those of a shared subscription lack its prefix.
func (r Recipe) Arriving() (filters []string) {
	_, in := r.Topics()
	for _, filter := range in {
		if levels := strings.SplitN(filter, "/", 3); len(levels) == 3 && levels[0] == "$share" {
			filter = levels[2]
		}
		filters = append(filters, filter)
	}
	return filters
}

// Record returns what the gateway must know about the bridge, or nil if it does not serve it.
func (r Recipe) Record(s Setting) *bridge.Record {
	if s.GatewayPort == 0 {
		return nil
	}
	record := &bridge.Record{Port: s.GatewayPort, Broker: r.Address, ClientID: r.Identifier(), In: r.Arriving()}
	if !r.IsRelayed(s) {
		return record
	}
	if out, _ := r.Topics(); r.UsesMQTT5(s) && mqttpacket.Overlapping(out) != nil {
		record.Out = out
	}
	inflight := s.Own.number("max_inflight_messages")
	switch {
	case s.hasOwnInflight():
	case r.Managed:
		inflight = managedInflight
	case r.stallsAtLimit(s):
		inflight = defaultInflight
	}
	record.Relay = &bridge.RelayLimits{
		MaxInflight: uint16(min(inflight, math.MaxUint16)),
		MaxCommand:  min(r.maxPacket(), cmp.Or(s.Own.number("max_packet_size"), MaxMaxSize)),
	}
	return record
}
