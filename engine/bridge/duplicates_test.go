package bridge

import (
	"testing"
	"time"

	"sheaf/internal/base/mqttpacket"
)

// withOverlaps runs a test with filters that overlap in both directions. The topics c/a/x and u/a/x match three each.
func withOverlaps(t *testing.T, test func(*rig)) {
	withRig(t, RelayLimits{}, func(g *rig) {
		g.record.In = []string{"c/a/#", "c/+/x", "+/a/x"}
		g.record.Out = []string{"u/a/#", "u/+/x", "+/a/x"}
		test(g)
	})
}

func TestSitesCopiesCrossOnce(t *testing.T) {
	type sent struct {
		id          int // id is 0 at QoS 0.
		topic, body string
		isCopy      bool
	}
	for name, messages := range map[string][]sent{
		"one filter": {{1, "u/a/y", "on", false}, {2, "u/a/y", "on", false}},
		"three filters, twice": {
			{1, "u/a/x", "on", false}, {2, "u/a/x", "on", true}, {3, "u/a/x", "on", true},
			{4, "u/a/x", "on", false}, {5, "u/a/x", "on", true},
		},
		"another message":         {{1, "u/a/x", "on", false}, {2, "u/a/x", "off", false}},
		"first copies, resent":    {{1, "u/a/x", "on", false}, {4, "u/a/x", "on", false}},
		"the identifiers wrap":    {{65535, "u/a/x", "on", false}, {1, "u/a/x", "on", true}},
		"QoS 0 overtakes a queue": {{1, "u/a/x", "on", false}, {0, "u/a/x", "on", false}, {0, "u/a/x", "on", true}, {2, "u/a/x", "on", true}},
	} {
		t.Run(name, func(t *testing.T) {
			withOverlaps(t, func(g *rig) {
				g.connect("")
				for _, m := range messages {
					p := publish(uint8(min(m.id, 1)*qos1), m.id, m.topic, list("")+m.body)
					g.site.send(p)
					if !m.isCopy {
						g.centre.want(p)
					}
				}
				g.centre.want()
				g.site.want()

				var answers []string
				for _, m := range messages {
					if m.id != 0 {
						answers = append(answers, ack(m.id))
					}
					if m.id != 0 && !m.isCopy {
						g.centre.send(ack(m.id))
					}
				}
				g.site.want(answers...)
			})
		})
	}
}

func TestCopiesFillTheSitesFlight(t *testing.T) {
	withOverlaps(t, func(g *rig) {
		g.connect(strict)
		for id, want := range []Connection{Busy, Full} {
			g.site.send(publish(qos1, 1+id, "u/a/x", list("")+"on"))
			if got, _ := g.relay.evidence(time.Now()); got != want {
				g.Errorf("with %d copies in a flight of two, the connection is %d, want %d", 1+id, got, want)
			}
		}

		g.centre.send(ack(1))
		g.site.send(publish(qos1, 3, "u/a/x", list("")+"on")) // The first copy has been answered.
		g.site.want(ack(1), ack(2), ack(3))
	})
}

func TestEqualMessagesAllCrossInMQTT311(t *testing.T) {
	withOverlaps(t, func(g *rig) {
		g.dial(connect311)
		g.centre.take()
		g.centre.send(packet(mqttpacket.CONNACK, 0, "\x00\x00"))
		both := []string{publish(qos1, 1, "u/a/x", "on"), publish(qos1, 2, "u/a/x", "on")}
		g.site.send(both...)
		g.centre.want(both...)
	})
}

func TestCommandsArriveOnce(t *testing.T) {
	const first, second, third, fourth, other = "\x0b\x01", "\x0b\x82\x01", "\x0b\x03", "\x0b\x04", "\x01\x01"
	type sent struct {
		ids, body string
		isCopy    bool
	}
	for name, commands := range map[string][]sent{
		"a copy for each filter, twice": {{first, "on", false}, {second, "on", true}, {first, "on", false}, {second, "on", true}},
		"one copy for all, twice":       {{first + second, "on", false}, {second + first, "on", false}},
		"only one is subscribed":        {{second, "on", false}, {second, "on", false}},
		"another command":               {{first, "on", false}, {second, "off", false}},
		"an earlier subscription":       {{first, "on", false}, {"", "on", false}, {second, "on", false}},
		"more copies than filters":      {{first, "on", false}, {second, "on", true}, {third, "on", true}, {fourth, "on", false}},
	} {
		t.Run(name, func(t *testing.T) {
			withOverlaps(t, func(g *rig) {
				g.connect("")
				for i, c := range commands {
					g.centre.send(publish(qos1, 1+i, "c/a/x", list(other+c.ids)+c.body))
					if !c.isCopy {
						g.site.want(publish(qos1, 1+i, "c/a/x", list(other)+c.body))
					}
				}
				g.centre.want()
				g.site.want()

				var answers []string
				for i, c := range commands {
					answers = append(answers, ack(1+i))
					if !c.isCopy {
						g.site.send(ack(1 + i))
					}
				}
				g.centre.want(answers...)
			})
		})
	}
}

func TestOverlappingSubscriptionsGetIdentifiers(t *testing.T) {
	withOverlaps(t, func(g *rig) {
		ids := map[string]bool{}
		for range 2 {
			g.connect("")
			for i, filter := range g.record.In {
				g.site.send(subscribe(1+i, filter, noLocal))
				body := []byte(g.centre.take())[2:]
				s, err := mqttpacket.ParseSubscribe(mqttpacket.SUBSCRIBE, body)
				if err != nil || s.Filter != filter || *s.Options != noLocal {
					t.Fatalf("got %q (%v), want a subscription to %s", body, err, filter)
				}
				properties, _, _ := mqttpacket.ParseProperties(body[2:])
				ids[string(properties.Value(mqttpacket.SubscriptionID))] = true
			}
		}
		if len(ids) != len(g.record.In) || ids[""] {
			t.Errorf("got the identifiers %v, want one for each filter, and the same on each connection", ids)
		}

		g.connect("\x29\x00") // The broker has no subscription identifiers.
		g.site.send(subscribe(1, "c/a/#", noLocal))
		g.centre.want(subscribe(1, "c/a/#", noLocal))
	})
}
