//go:build linux

package simulate

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine"
)

// siteOfAFleet returns a plan whose hub has the given number of sites in its state file.
func siteOfAFleet(seed uint64, sites int) *plan {
	p := scripted(seed, newLink(40*ms, 10e6))
	p.profile = "metered"
	p.configure = func(s *site, c *engine.Config) {
		if s.number == 0 {
			return
		}
		entries := make([]string, sites)
		for i := range entries {
			entries[i] = fmt.Sprintf(`"%d": {"remote": "198.51.100.9:9"}`, i)
		}
		state := fmt.Appendf(nil, `{"version": 1, "peers": {%s}}`, strings.Join(entries, ","))
		must(os.WriteFile(c.StateFile, state, 0o600))
	}
	return p
}

// dropFor drops the packets that match, from now on for the given time.
func (w *world) dropFor(length time.Duration, matches func(*transit) bool) {
	filter := &kind{name: "filter", packet: func(_ *fault, t *transit) bool { return t.drop(matches(t)) }}
	w.schedule(fault{filter, w.now(), length, 0, 1})
	time.Sleep(ms)
}

// A paused hub sends nothing, but its kernel accepts TCP connections.
func TestSiteOfAFleetSparesAPausedHub(t *testing.T) {
	const pause = 30 * sec
	s := newSimulator(t)
	for _, seed := range seeds(t, 3) {
		p := siteOfAFleet(seed, 1000)
		p.script = staysConnected(t, func(w *world) {
			time.Sleep(10 * sec)
			var datagrams, connections, tcpPayload int
			w.dropFor(pause, func(t *transit) bool {
				fromHub := t.from.site.number == 1
				if !t.tcp {
					if !fromHub {
						datagrams++
					}
					return true
				}
				segment := header.TCP(header.IPv4(t.data).Payload())
				tcpPayload += len(segment.Payload())
				if segment.Flags() == header.TCPFlagSyn {
					connections++
				}
				return fromHub && segment.Flags().Intersects(header.TCPFlagRst|header.TCPFlagFin|header.TCPFlagPsh)
			})
			w.sites[0].sendProbe()
			time.Sleep(pause)
			atMost(t, "datagrams", float64(read(w, &datagrams)), 14)
			atMost(t, "TCP connections", float64(read(w, &connections)), 1)
			atMost(t, "bytes of TLS handshakes", float64(read(w, &tcpPayload)), 0)
			atMost(t, "seconds to recover", w.crossing(0).Seconds(), 21)
		})
		s.check(t, p)
	}
}

func TestSiteOfAFleetFallsBackWithoutATurn(t *testing.T) {
	s := newSimulator(t)
	for _, seed := range seeds(t, 3) {
		p := siteOfAFleet(seed, 10_000)
		p.script = func(w *world) {
			w.awaitConnection()
			time.Sleep(10 * sec)
			w.strike("udp-blocked", 0, minute)
			atMost(t, "seconds to fall back", w.crossing(0).Seconds(), 6)
			time.Sleep(minute)
		}
		s.check(t, p)
	}
}

// The hub reads the site's packets 4 s late, which is twice the time that makes a peer silent.
func TestUnreadPacketsAreNotSilence(t *testing.T) {
	p := scripted(0, newLink(40*ms, 10e6))
	p.carriers = []string{"quic"}
	p.script = staysConnected(t, func(w *world) {
		time.Sleep(10 * sec)
		hub, backlog := w.sites[1], make(chan struct{})
		readAt := w.now() + 4*sec
		w.dropFor(4*sec, func(t *transit) bool {
			if t.from.site != hub {
				t.delay = readAt - w.now()
			}
			return false
		})
		hub.sendProbe()
		time.Sleep(sec) // By then, QUIC awaits an acknowledgement.
		w.locked(func() { hub.process.backlog = backlog })
		w.sleepUntil(readAt)
		if !hub.status().Connected {
			t.Error("the hub took its own backlog for silence")
		}
		w.locked(func() { hub.process.backlog = nil })
		close(backlog)
	})
	newSimulator(t).check(t, p)
}

func TestEndlessBacklogDoesNotHideAnOutage(t *testing.T) {
	p := scripted(0, newLink(40*ms, 10e6))
	p.script = staysConnected(t, func(w *world) {
		time.Sleep(10 * sec)
		hub := w.sites[1]
		w.strike("blackout", 0, 30*sec)
		hub.sendProbe()
		time.Sleep(sec)
		w.locked(func() { hub.process.backlog = make(chan struct{}) })
		took := w.await("a silent site", minute, func() bool { return !hub.status().Connected })
		atMost(t, "seconds to notice the outage", took.Seconds(), 12)
		w.locked(func() { hub.process.backlog = nil })
	})
	newSimulator(t).check(t, p)
}
