package amqp10

import "sheaf/parsers"

// A Name identifies a frame type: a performative, or a frame without one.
type Name uint8

// The kinds of frames. The performatives are those of 2.7 and 5.3.3.
const (
	ProtocolHeader Name = iota + 1
	Empty               // keeps the connection alive (2.4.5)
	Performative        // an unknown performative, or one whose descriptor has not arrived yet
	Open
	Begin
	Attach
	Flow
	Transfer
	Disposition
	Detach
	End
	Close
	SASLMechanisms
	SASLInit
	SASLChallenge
	SASLResponse
	SASLOutcome

	numNames
)

// performatives gives each frame type's name, batching class and field names in wire order.
var performatives = [numNames]struct {
	text   string
	class  parsers.Class
	fields []string
}{
	ProtocolHeader: {"protocol-header", parsers.ClassUrgent, nil},
	Empty:          {"empty", parsers.ClassHeartbeat, nil},
	Performative:   {"performative", parsers.ClassData, nil},
	Open: {
		"open",
		parsers.ClassUrgent,
		[]string{"container-id", "hostname", "max-frame-size", "channel-max", "idle-time-out",
			"outgoing-locales", "incoming-locales", "offered-capabilities", "desired-capabilities", "properties"},
	},
	Begin: {
		"begin",
		parsers.ClassUrgent,
		[]string{"remote-channel", "next-outgoing-id", "incoming-window", "outgoing-window",
			"handle-max", "offered-capabilities", "desired-capabilities", "properties"},
	},
	Attach: {
		"attach",
		parsers.ClassData,
		[]string{"name", "handle", "role", "snd-settle-mode", "rcv-settle-mode", "source", "target",
			"unsettled", "incomplete-unsettled", "initial-delivery-count", "max-message-size",
			"offered-capabilities", "desired-capabilities", "properties"},
	},
	Flow: {
		"flow",
		parsers.ClassAck,
		[]string{"next-incoming-id", "incoming-window", "next-outgoing-id", "outgoing-window", "handle",
			"delivery-count", "link-credit", "available", "drain", "echo", "properties"},
	},
	Transfer: {
		"transfer",
		parsers.ClassData,
		[]string{"handle", "delivery-id", "delivery-tag", "message-format", "settled", "more",
			"rcv-settle-mode", "state", "resume", "aborted", "batchable"},
	},
	Disposition: {
		"disposition",
		parsers.ClassAck,
		[]string{"role", "first", "last", "settled", "state", "batchable"},
	},
	Detach:         {"detach", parsers.ClassData, []string{"handle", "closed", "error"}},
	End:            {"end", parsers.ClassUrgent, []string{"error"}},
	Close:          {"close", parsers.ClassUrgent, []string{"error"}},
	SASLMechanisms: {"sasl-mechanisms", parsers.ClassUrgent, []string{"sasl-server-mechanisms"}},
	SASLInit:       {"sasl-init", parsers.ClassUrgent, []string{"mechanism", "initial-response", "hostname"}},
	SASLChallenge:  {"sasl-challenge", parsers.ClassUrgent, []string{"challenge"}},
	SASLResponse:   {"sasl-response", parsers.ClassUrgent, []string{"response"}},
	SASLOutcome:    {"sasl-outcome", parsers.ClassUrgent, []string{"code", "additional-data"}},
}

// String returns the name as the specification writes it: "transfer".
func (n Name) String() string {
	if n >= numNames {
		return ""
	}
	return performatives[n].text
}

// performative returns the Name for a numeric descriptor in an AMQP or SASL frame.
func performative(descriptor uint64, sasl bool) Name {
	switch {
	case !sasl && descriptor >= 0x10 && descriptor <= 0x18:
		return Open + Name(descriptor-0x10)
	case sasl && descriptor >= 0x40 && descriptor <= 0x44:
		return SASLMechanisms + Name(descriptor-0x40)
	}
	return Performative
}

// These select the per-flow counter from which the codec predicts a field.
const (
	counterDelivery = 0 // delivery-id, which increases by one per delivery in a session
	counterTag      = 1 // delivery-tag, as a number or as text
	counterAck      = 2 // delivery-ids in a disposition
	counterChannel  = 3
)

// Protocol describes AMQP 1.0 to a Registry. It does not list port 5671, AMQP over TLS.
func Protocol() parsers.Protocol {
	list := make([]string, numNames)
	for i := range list {
		list[i] = performatives[i].text
	}
	return parsers.Protocol{
		Name:         "amqp10",
		Ports:        []uint16{5672},
		MessageNames: list,
		Logins:       parsers.Logins{Has: hasLogin, Read: readLogin},
		Probe:        Probe,
		New:          func(id parsers.ProtocolID) parsers.Scanner { return NewScanner(id) },
	}
}
