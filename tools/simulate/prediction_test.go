//go:build linux

package simulate

import (
	"math"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/parsers/builtin"
	"sheaf/tools/replay"
	"sheaf/tunnel"
)

// predict runs a plan without gateways, and returns the report of a replay of its packets.
func predict(t *testing.T, s *simulator, p *plan) *replay.Report {
	cfg := &engine.Config{Profile: p.profile}
	codec, err := config.Lane(cfg, builtin.Registry())
	must(err)
	r, err := replay.New(replay.Config{
		Lane: codec,
		Link: &replay.Link{Carrier: tunnel.QUIC, RTT: p.link.RTT(), Stall: cfg.StallTime(), Datagrams: true},
	})
	must(err)
	p.plain = true
	p.tap = func(at time.Duration, packet []byte) { must(r.Add(at, packet)) }
	s.check(t, p)
	must(r.Finish())
	return r.Report("", nil)
}

// Replay predicts the link's bytes on any port. Messages that are sent at the same moment on different lanes
// cannot share a frame.
func TestReplayPredictsBothLanes(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	mqtt := func(class tunnel.Class) session {
		return session{class: class, begin: connected, every: sec, messages: 100}
	}
	type load struct {
		sessions []session
		exchange exchange
	}
	loads := map[string]load{
		"MQTT":               {sessions: []session{mqtt(tunnel.ClassBulk)}},
		"MQTT on both lanes": {sessions: []session{mqtt(tunnel.ClassBulk), mqtt(tunnel.ClassMessages)}},
	}
	for _, x := range exchanges {
		x.class = tunnel.ClassBulk
		loads[x.name] = load{exchange: x}
	}
	for name, l := range loads {
		t.Run(name, func(t *testing.T) {
			var bytes int
			newPlan := func() *plan {
				p := exchangePlan("quic")
				p.sessions, p.ownBroker = l.sessions, l.sessions == nil
				p.script = func(w *world) {
					w.sleepUntil(connected - ms)
					before := read(w, &w.offered)
					if l.sessions == nil {
						l.exchange.run(w, 60)
					}
					w.await("all messages", time.Hour, w.sessionsEnded)
					bytes = read(w, &w.offered) - before
				}
				return p
			}
			predicted := predict(t, s, newPlan()).BytesWire
			s.check(t, newPlan())
			t.Logf("%d bytes predicted, and %d sent", predicted, bytes)
			atMost(t, "relative error", math.Abs(float64(predicted)/float64(bytes)-1), 0.1)
		})
	}
}
