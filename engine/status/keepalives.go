package status

// Keepalives says how many keepalives of the hosts at both ends have stayed off the link, and why the others have not.
type Keepalives struct {
	// Local is the sum of PingsAnswered and PingsAssumed, and therefore a lower bound if the peer takes keepalives too.
	Local uint64 `json:"local"`
	// Crossed is the sum of [SplitCounters.Crossings]. Those inside TLS or compression are estimated.
	Crossed uint64 `json:"crossed"`
	// Reason names the most frequent reason of those that have crossed lately. If none has, it is the most frequent
	// reason of all. Why says the same in a clause that can follow "because".
	Reason string `json:"reason,omitempty"`
	Why    string `json:"why,omitempty"`
	// IsRecent is set if keepalives have crossed lately. Cure is empty unless they have, and the reason has a remedy.
	IsRecent bool   `json:"recent,omitempty"`
	Cure     string `json:"cure,omitempty"`
}

// A Crossing counts the keepalives that have crossed the link for one reason.
type Crossing struct {
	// Reason is the label in the metrics. Why and Cure are as in [Keepalives].
	Reason, Why, Cure string
	Count             uint64
}

// Name returns the name of the counter in JSON, which it also has in [Peer.Recent].
func (c Crossing) Name() string { return "crossed_" + c.Reason }

// Crossings lists the counts of the keepalives that have crossed the link. The reasons with a remedy come first.
func (c *SplitCounters) Crossings() []Crossing {
	return []Crossing{{
		Reason: "tls", Count: c.CrossedTLS,
		Why:  "they are inside TLS that the site does not end",
		Cure: "let the site end the TLS, for example by adopting the server with its certificate",
	}, {
		Reason: "compression", Count: c.CrossedCompression,
		Why:  "WebSocket compression hides them",
		Cure: "if the WebSocket carries MQTT, STOMP or AMQP, turn off permessage-deflate",
	}, {
		Reason: "payload", Count: c.CrossedPayload,
		Why:  "the pings have a payload that a program may read",
		Cure: "if no program reads the payload, send an empty or constant one",
	}, {
		Reason: "rare", Count: c.CrossedRare,
		Why:  "they are too rare to pay for the gateways' heartbeat",
		Cure: "raise split.heartbeat to twice their interval or more",
	}, {
		Reason: "receiver", Count: c.CrossedReceiver,
		Why:  "the pings go to a host that has heartbeats of its own, or answers slowly",
		Cure: "if the protocol inside WebSocket has heartbeats, turn off the WebSocket pings",
	}, {
		Reason: "messages", Count: c.CrossedMessages,
		Why: "they follow messages, which their answers may confirm",
	}, {
		Reason: "other", Count: c.CrossedOther,
		Why: "they are irregular or too frequent, or the peer could not repeat them",
	}, {
		Reason: "first", Count: c.CrossedFirst,
		Why: "they were the first of their connections",
	}}
}

// Summarise returns the summary of the keepalives. The growth is [Peer.Recent], and may be nil.
func (c *SplitCounters) Summarise(growth map[string]uint64) Keepalives {
	k := Keepalives{Local: c.PingsAnswered + c.PingsAssumed}
	var ever, lately Crossing
	for _, x := range c.Crossings() {
		k.Crossed += x.Count
		if x.Count > ever.Count {
			ever = x
		}
		x.Count = growth[x.Name()]
		if x.Count > lately.Count {
			lately = x
		}
	}

	if lately.Count == 0 {
		k.Reason = ever.Reason
		k.Why = ever.Why
		return k
	}
	k.Reason = lately.Reason
	k.Why = lately.Why
	k.IsRecent = true
	k.Cure = lately.Cure
	return k
}
