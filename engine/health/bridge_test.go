package health

import (
	"strings"
	"testing"
	"time"

	"sheaf/engine/status"
)

func TestExplainBridge(t *testing.T) {
	behind := func(in status.BridgeInflight) status.Bridge {
		return status.Bridge{Condition: status.BridgeBehind, Waiting: 45 * time.Second, Inflight: in}
	}
	refused := func(c status.BridgeCondition, r status.BridgeRefusal) status.Bridge {
		return status.Bridge{Condition: c, Refusal: r}
	}
	for want, b := range map[string]status.Bridge{
		`45 s, because the central broker permits only 20 messages per round trip; set "max_inflight_messages 150" in the central`: behind(status.BridgeInflight{Limit: 20, IsCentral: true, Needed: 150}),

		`"max_inflight_messages 50" in the site's`:   behind(status.BridgeInflight{Limit: 5, Needed: 50}),
		"45 s; unless it is catching up":             behind(status.BridgeInflight{Limit: 20, IsCentral: true}),
		"its messages wait too long":                 {Condition: status.BridgeBehind},
		"too large for the receiving broker":         {Condition: status.BridgeDropping},
		"too large for the central broker":           refused(status.BridgeDropping, status.BridgeRefusal{Code: 0x95}),
		"too large for the site's broker":            refused(status.BridgeDropping, status.BridgeRefusal{Code: 0x95, IsCommand: true}),
		"does not deliver everything":                {Condition: status.BridgeRefused},
		"does not accept QoS 1":                      refused(status.BridgeRefused, status.BridgeRefusal{Code: codeNoQoS}),
		`receives nothing on "c/#"`:                  refused(status.BridgeRefused, status.BridgeRefusal{Code: 0xa2, Topic: "c/#", IsSubscription: true}),
		"the site's broker refuses it: malformed":    refused(status.BridgeRefused, status.BridgeRefusal{Code: 0x81, IsCommand: true}),
		"central broker refuses it: topic not valid": refused(status.BridgeRefused, status.BridgeRefusal{Code: 0x90}),
	} {
		if problem, fix := ExplainBridge(b, ""); !strings.Contains(problem+"; "+fix.Words, want) || fix.IsEmpty() {
			t.Errorf("got %q and %q, want %q", problem, fix, want)
		}
	}
}
