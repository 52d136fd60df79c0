//go:build linux

package simulate

import (
	"slices"
	"testing"
	"time"

	"sheaf/tunnel"
)

// steady returns a plan without faults. The link has a 50 ms round trip and 10 Mbit/s, and carries a
// fan-out, telemetry and bulk traffic for 40 s.
func steady(seed uint64, carriers ...string) *plan {
	p := &plan{seed: seed, link: newLink(50*ms, 10e6), carriers: carriers, broker: 1, wait: sec, sessions: []session{
		{topic: 1, down: true, every: 2 * sec, noise: 8000},
		{topic: 2, down: true, every: sec},
		{topic: 2, down: true, every: sec},
		{topic: 2, down: true, every: sec, v6: true},
		{topic: 3, every: 700 * ms},
		{topic: 4, class: tunnel.ClassBulk, every: 3 * sec, noise: 4000},
	}}
	for i := range p.sessions {
		s := &p.sessions[i]
		s.begin, s.messages = 2*sec, int(40*sec/s.every)
	}
	return p
}

func kindNamed(name string) *kind {
	return kinds[slices.IndexFunc(kinds, func(k *kind) bool { return k.name == name })]
}

// A bound is the guarantee for one kind of fault that occurs alone and at full strength. It adds to the
// guarantees for every mix.
type bound struct {
	wait   time.Duration // wait is the longest stall of a lane. If the fault cuts the path, it counts from the fault's end.
	epochs uint64        // epochs is the most that a lane has in a gateway's last run. 1 means that the connection is kept.
}

// bounds holds each kind's bounds over QUIC and over TLS.
var bounds = map[string][2]bound{
	"loss":                     {{sec, 1}, {3 * sec, 2}},
	"bursts":                   {{sec, 1}, {4 * sec, 4}},
	"heavy-loss":               {{20 * sec, 10}, {20 * sec, 10}},
	"reordering":               {{250 * ms, 1}, {500 * ms, 1}},
	"duplication":              {{150 * ms, 1}, {150 * ms, 1}},
	"jitter":                   {{500 * ms, 1}, {sec, 1}},
	"corruption":               {{sec, 1}, {3 * sec, 2}},
	"corruption-past-checksum": {{sec, 1}, {8 * sec, 9}},
	"blackout":                 {{2100 * ms, 1}, {3 * sec, 3}},
	"blackout-one-way":         {{2100 * ms, 1}, {3 * sec, 3}},
	"address-change":           {{1500 * ms, 1}, {2 * sec, 2}},
	"path-mtu":                 {{150 * ms, 1}, {150 * ms, 1}},
	"path-mtu-silent":          {{150 * ms, 1}, {150 * ms, 1}},
	"udp-blocked":              {{5 * sec, 3}, {150 * ms, 1}},
	"tcp-blocked":              {{150 * ms, 1}, {5 * sec, 3}},
	"datagrams-blocked":        {{sec, 1}, {150 * ms, 1}},
	"datagrams-mangled":        {{sec, 1}, {150 * ms, 1}},
	"kill":                     {{2 * sec, 2}, {2 * sec, 2}},
	"kill-both":                {{sec, 2}, {sec, 2}},
	"restart":                  {{2 * sec, 2}, {2 * sec, 2}},
	"sigstop":                  {{2 * sec, 4}, {2 * sec, 4}},
	"slow-reader":              {{150 * ms, 1}, {150 * ms, 1}},
	"clock-jump":               {{150 * ms, 1}, {150 * ms, 1}},
}

// Each kind of fault stays within its bounds, over both transports and at both sites. It lasts for 20 s,
// and also for 1 s and 5 s if it cuts the path.
func TestFault(t *testing.T) {
	s := newSimulator(t)
	for _, k := range sample(12, kinds) {
		if !k.available() {
			continue
		}
		t.Run(k.name, func(t *testing.T) {
			lengths := []time.Duration{20 * sec}
			if k.cuts {
				lengths = append(lengths, sec, 5*sec)
			}
			struck := 0
			for i, carriers := range [][]string{{"quic", "tls"}, {"tls", "quic"}} {
				bound := bounds[k.name][i]
				var worst outcome
				for _, seed := range seeds(t, 2*uint64(len(lengths))) {
					p := steady(seed, carriers...)
					p.wait, p.unnoticed = bound.wait, bound.epochs == 1 && !k.outage
					at := 10*sec + time.Duration(seed)*137*ms%(3*sec)
					p.faults = []fault{{kind: k, at: at, length: lengths[int(seed/2)%len(lengths)], site: int(seed % 2), strength: 1}}
					if k.name == "corruption-past-checksum" {
						p.faults[0].kind = withCorruptionScript(*k)
					}
					o := s.check(t, p)
					worst.waited, worst.latest, worst.epochs = max(worst.waited, o.waited), max(worst.latest, o.latest), max(worst.epochs, o.epochs)
					struck += o.struck
				}
				t.Logf("%s: standstill %v, latest message %v, %d epochs", carriers[0], worst.waited.Round(ms), worst.latest.Round(ms), worst.epochs)
				if worst.epochs > bound.epochs {
					missTarget(t, "more than %d epochs", bound.epochs)
				}
				if k.mild && worst.latest > 2*bound.wait {
					missTarget(t, "a message took more than %v", 2*bound.wait)
				}
			}
			if k.avoided != (struck == 0) {
				t.Errorf("the fault had an effect %d times", struck)
			}
		})
	}
}
