//go:build linux

package simulate

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/adapters/gonet"

	"sheaf/internal/testbed/sites"
	"sheaf/tunnel"
)

// A commandFlow is a one-way flow of UDP datagrams, each with the time at which it was sent.
type commandFlow struct {
	sent int
	ages []time.Duration // ages has those of the datagrams that have arrived. The world's mutex guards it.
}

// run sends datagrams from a site for a time.
func (f *commandFlow) run(from *site, every, length time.Duration) {
	w, to := from.w, netip.AddrPortFrom(hostAddr(1-from.number, false), ports[tunnel.ClassBulk])
	receiver, err := gonet.DialUDP(from.other().hosts.stack, fullAddress(to), nil, protocolOf(to.Addr()))
	must(err)
	context.AfterFunc(w.ctx, func() { receiver.Close() })
	go func() {
		for b := make([]byte, 8); ; {
			if _, _, err := receiver.ReadFrom(b); err != nil {
				return
			}
			age := w.now() - time.Duration(binary.BigEndian.Uint64(b))
			w.locked(func() { f.ages = append(f.ages, age) })
		}
	}()
	sender, err := gonet.DialUDP(from.hosts.stack, nil, fullAddress(to), protocolOf(to.Addr()))
	must(err)
	defer sender.Close()
	for end := w.now() + length; w.now() < end; time.Sleep(every) {
		// The gateway's ICMP errors during an outage make some of these fail.
		sender.Write(binary.BigEndian.AppendUint64(nil, uint64(w.now())))
		f.sent++
	}
}

// Commands that were sent as the link failed are dropped and counted, and a TCP connection beside them survives.
func TestOutageDeliversNoOldDatagrams(t *testing.T) {
	s := newSimulator(t)
	for _, transport := range []string{"quic", "tls"} {
		for _, kind := range []string{"blackout", "blackout-one-way"} {
			for sender, every := range []time.Duration{50 * ms, 3 * sec} {
				t.Run(fmt.Sprint(transport, "/", kind, "/", every), func(t *testing.T) {
					p := scripted(0, newLink(80*ms, 1e6))
					p.carriers = []string{transport}
					p.sessions = []session{{class: tunnel.ClassBulk, begin: connected, every: sec, messages: 30}}
					p.faults = []fault{{kindNamed(kind), 10 * sec, 8 * sec, sender, 1}}
					p.script = func(w *world) {
						time.Sleep(connected)
						var flow commandFlow
						flow.run(w.sites[sender], every, minute)
						time.Sleep(sec)
						ages := read(w, &flow.ages)
						receiver := w.sites[1-sender].status().Lanes[tunnel.ClassBulk]
						t.Logf("%d of %d arrived, the oldest after %v; %d expired in %d epochs", len(ages), flow.sent, slices.Max(ages), receiver.Dropped, receiver.Epochs)
						if oldest := slices.Max(ages); oldest > 3*sec || len(ages) < flow.sent/2 {
							t.Errorf("%d of %d arrived, the oldest after %v", len(ages), flow.sent, oldest)
						}
						if receiver.Epochs == 1 && receiver.Dropped == 0 {
							t.Error("the receiver has counted no drop")
						}
					}
					s.check(t, p)
				})
			}
		}
	}
}

// A link that is slow, distant or lossy is not taken for one that has failed.
func TestSlowLinksExpireNoDatagrams(t *testing.T) {
	s := newSimulator(t)
	isSteady := func(p sites.Profile) bool { return p.Outage == 0 && !p.Download }
	for _, profile := range sample(3, slices.DeleteFunc(slices.Clone(sites.Profiles), func(p sites.Profile) bool { return !isSteady(p) })) {
		for _, transport := range []string{"quic", "tls"} {
			t.Run(profile.Name+"/"+transport, func(t *testing.T) {
				for _, seed := range seeds(t, 1) {
					p := scripted(seed, profile.Link)
					p.carriers = []string{transport}
					p.script = func(w *world) {
						w.awaitConnection()
						var flow commandFlow
						flow.run(w.sites[0], 500*ms, 2*minute)
						time.Sleep(minute)
						ages, expired := read(w, &flow.ages), w.sites[1].status().Lanes[tunnel.ClassBulk].Dropped
						t.Logf("%d of %d arrived, the oldest after %v; %d expired", len(ages), flow.sent, slices.Max(ages), expired)
						atMost(t, "expired datagrams", float64(expired), 0)
					}
					s.check(t, p)
				}
			})
		}
	}
}
