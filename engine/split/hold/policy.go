package hold

import (
	"slices"
	"time"

	"sheaf/engine/config/topicfilter"
	"sheaf/engine/split/stream"
	"sheaf/parsers"
)

const (
	// maxBurst is the longest that anything waits for which a host is waiting.
	maxBurst = 25 * time.Millisecond
	// goodbyeWait is how long a FIN waits that no host needs. The broker keeps a half-closed socket meanwhile.
	goodbyeWait = 10 * time.Second
)

// Settings are a gateway's choices for what it sends.
type Settings struct {
	Window, ConfirmWindow time.Duration
	// Burst is the gateway's ordinary window, which lets the copies of a fan-out share a frame.
	Burst  time.Duration
	Urgent []topicfilter.Filter
}

// A role says what a kind of message is to its sender.
type role uint8

const (
	other         role = iota
	oneWay             // The sender never waits.
	confirmed          // The sender may wait, and the message does not show whether it does.
	byQoS              // The first byte of an MQTT PUBLISH shows it.
	byReplyTo          // A NATS message with a reply subject is a request.
	byLeafReplyTo      // It is the same between NATS servers, whose messages name no subscription.
	bySocketType       // The handshake of a ZeroMQ host shows it.
	continued          // The message is a part of the one before it.
	heartbeat          // The message is a keepalive that needs no reply.
	ping               // The message is a keepalive whose sender times the reply, but never uses it as a flush.
)

// roles lists the messages that may wait, by protocol and name. The heartbeats of AMQP 1.0 and STOMP
// are left out, because some hosts send them just before the other host's timeout.
var roles = map[string]map[string]role{
	"mqtt":    {"PUBLISH": byQoS},
	"mqtt-ws": {"PUBLISH": confirmed, "PINGREQ": ping},
	"nats":    {"PUB": byReplyTo, "HPUB": byReplyTo, "MSG": byReplyTo, "HMSG": byReplyTo},
	"amqp": {
		"basic.publish":  confirmed,
		"basic.deliver":  confirmed,
		"content-header": continued,
		"content-body":   continued,
		"heartbeat":      heartbeat,
	},
	"amqp10": {"transfer": confirmed},
	"stomp":  {"SEND": confirmed, "MESSAGE": confirmed},
	"redis": {
		"PUBLISH":  confirmed,
		"SPUBLISH": confirmed,
		"XADD":     confirmed,
		"message":  oneWay,
		"pmessage": oneWay,
		"smessage": oneWay,
	},
	"kafka": {"Produce": confirmed},
	"zmtp":  {"MESSAGE": bySocketType},
}

// A Policy applies Settings to the protocols of a registry. It is immutable.
type Policy struct {
	settings            Settings
	registry            *parsers.Registry
	roles               [][]role              // roles is indexed by protocol and name.
	matchers            []topicfilter.Matcher // matchers is indexed by protocol.
	nats, amqp10, kafka parsers.ProtocolID
	mqttPorts           []uint16
}

// NewPolicy returns the policy for the given settings.
func NewPolicy(s Settings, registry *parsers.Registry) *Policy {
	s.Burst = min(s.Burst, maxBurst)
	p := &Policy{settings: s, registry: registry}
	p.nats, _ = registry.Lookup("nats")
	p.amqp10, _ = registry.Lookup("amqp10")
	p.kafka, _ = registry.Lookup("kafka")
	for id, protocol := range registry.Names() {
		description := registry.Protocol(parsers.ProtocolID(id))
		if isMQTT(protocol) {
			p.mqttPorts = slices.Concat(p.mqttPorts, description.Ports, description.SecurePorts)
		}
		var list []role
		for _, name := range description.MessageNames {
			list = append(list, roles[protocol][name])
		}
		p.roles = append(p.roles, list)
		p.matchers = append(p.matchers, topicfilter.MatcherOf(protocol))
	}
	return p
}

// isMQTT reports whether a protocol's name is that of MQTT, with or without WebSocket.
func isMQTT(protocol string) bool { return protocol == "mqtt" || protocol == "mqtt-ws" }

// Settings returns the settings in effect.
func (p *Policy) Settings() Settings { return p.settings }

// Prompt returns the delivery of anything for which a host may be waiting.
func (p *Policy) Prompt() stream.Delivery {
	return stream.Delivery{Wait: p.settings.Burst, Kind: stream.Reply}
}

// Open returns the delivery of a SYN. It waits for the client's first bytes, which then share its
// frame. Only protocols in which the server speaks first pay the whole wait.
func (p *Policy) Open() stream.Delivery { return stream.Delivery{Wait: maxBurst, Kind: stream.Reply} }

// Goodbye returns the delivery of the FIN that follows an MQTT client's DISCONNECT.
func (p *Policy) Goodbye() stream.Delivery {
	return stream.Delivery{Wait: goodbyeWait, Kind: stream.Reply}
}

// Kind returns the kind of a span whose bytes are b, without regard to the rest of its flow.
func (p *Policy) Kind(span *parsers.Span, b []byte) stream.Kind {
	return p.message(p.role(span), span, b, stream.Delivery{Kind: stream.Request}).Kind
}

// message returns the delivery of the message that span identifies, which has the role r. Its bytes are b.
func (p *Policy) message(r role, span *parsers.Span, b []byte, previous stream.Delivery) stream.Delivery {
	isNATS := r == byReplyTo || r == byLeafReplyTo
	switch {
	case r == continued:
		return previous
	case r == other, span.Class != parsers.ClassData:
		return p.Prompt()
	case p.mayBeUrgent(span, b):
		return stream.Delivery{Kind: stream.Request}
	case isNATS && isSystemSubject(span.Event):
		return p.Prompt()
	case r == oneWay, span.At == 0 && ((r == byQoS && b[0]&maskQoS == 0) || (isNATS && replySubject(b, r == byLeafReplyTo) == nil)):
		return stream.Delivery{Wait: p.settings.Window, Kind: stream.OneWay}
	}
	return stream.Delivery{Wait: p.settings.ConfirmWindow, Kind: stream.Request}
}

func (p *Policy) role(span *parsers.Span) role {
	if list := p.roles[span.Protocol]; int(span.Name) < len(list) {
		return list[span.Name]
	}
	return other
}

// qos returns the QoS of a message with the given first byte, or 0 if it is no MQTT PUBLISH.
func (p *Policy) qos(span *parsers.Span, first byte) uint8 {
	if p.role(span) != byQoS {
		return 0
	}
	return first & maskQoS >> 1
}

// These select the QoS and the mark of a duplicate in the first byte of an MQTT PUBLISH (MQTT 5.0 section 3.3.1).
const (
	maskQoS = 0x06
	flagDup = 0x08
)

// IsMQTTPort reports whether MQTT brokers usually listen on a port, with or without TLS or WebSocket, or whether its
// binding allows for one.
func (p *Policy) IsMQTTPort(port uint16) bool {
	switch p.registry.Bound(port) {
	case "mqtt", "mqtt-ws", "tls", parsers.Auto:
		return true
	}
	return slices.Contains(p.mqttPorts, port)
}

// Holds reports whether a window can delay a message for long enough that the connection looks idle.
func (p *Policy) Holds() bool { return max(p.settings.Window, p.settings.ConfirmWindow) > time.Second }
