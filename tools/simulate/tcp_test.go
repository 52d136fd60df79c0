//go:build linux

package simulate

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/tunnel"
)

// A firewall passes only TCP. It drops the packets of a connection that it has forgotten. The world's
// mutex guards it.
type firewall struct {
	timeout   time.Duration            // timeout is how long it remembers an idle connection.
	seen      map[uint16]time.Duration // seen holds the last packet's time, by the site's port.
	forgotten map[uint16]bool
	lastData  uint16 // lastData is the port of the last segment with payload.
	segments  int    // segments counts those with payload.
	udpBytes  int
}

// installFirewall puts a firewall on the link until the result is called.
func (w *world) installFirewall(timeout time.Duration) (fw *firewall, remove func()) {
	fw = &firewall{timeout: timeout, seen: map[uint16]time.Duration{}, forgotten: map[uint16]bool{}}
	f := &fault{kind: &kind{name: "firewall", packet: func(_ *fault, t *transit) bool { return t.drop(!fw.passes(w.now(), t)) }}}
	w.locked(func() { w.active = append(w.active, f) })
	return fw, func() {
		w.locked(func() { w.active = slices.DeleteFunc(w.active, func(o *fault) bool { return o == f }) })
	}
}

func (fw *firewall) passes(now time.Duration, t *transit) bool {
	if !t.tcp {
		fw.udpBytes += t.size()
		return false
	}
	segment := header.TCP(header.IPv4(t.data).Payload())
	port := segment.SourcePort()
	if port == gatewayPort {
		port = segment.DestinationPort()
	}
	last, known := fw.seen[port]
	if known && now-last > fw.timeout {
		fw.forgotten[port] = true
	}
	fw.seen[port] = now
	if len(segment.Payload()) > 1 { // gVisor's keepalives have no more.
		fw.lastData = port
		fw.segments++
	}
	return !fw.forgotten[port]
}

func overTLS(seed uint64, rtt time.Duration, rate int) *plan {
	p := scripted(seed, newLink(rtt, rate))
	p.carriers = []string{"tls"}
	return p
}

// crossingOn is like crossing, for a lane of either class.
func (w *world) crossingOn(site int, class tunnel.Class) time.Duration {
	s := w.sites[site]
	before := read(w, &s.packetLog.delivered)
	return w.await(fmt.Sprint("a packet on the ", class, " lane"), time.Hour, func() bool {
		w.locked(func() { s.toGatewayLocked(probe(s, int(class))) })
		time.Sleep(tick)
		return read(w, &s.packetLog.delivered) > before
	})
}

// Only the site can dial. If the hub finds a connection dead, it must therefore report that to the site.
func TestForgottenTCPConnectionIsReplacedAlone(t *testing.T) {
	s := newSimulator(t)
	for dead := range tunnel.NumClasses {
		for sender, name := range siteNames {
			t.Run(fmt.Sprint(dead, "/from-", name), func(t *testing.T) {
				p, healthy := overTLS(0, 50*ms, 1e6), 1-dead
				p.script = func(w *world) {
					fw, _ := w.installFirewall(time.Hour)
					time.Sleep(connected)
					w.crossingOn(0, dead)
					port := read(w, &fw.lastData)
					time.Sleep(10 * sec)
					w.locked(func() { fw.forgotten[port] = true })
					atMost(t, "seconds to replace it", w.crossingOn(sender, dead).Seconds(), 4)
					time.Sleep(sec)
					for _, s := range w.sites {
						lanes := s.status().Lanes
						if lanes[healthy].Epochs != 1 || lanes[dead].Epochs != 2 {
							t.Errorf("%s: %d epochs of the healthy lane and %d of the other", s.name, lanes[healthy].Epochs, lanes[dead].Epochs)
						}
					}
				}
				s.check(t, p)
			})
		}
	}
}

// Two idle gateways use the default transports behind a firewall that blocks UDP.
func TestIdleCostOverTCP(t *testing.T) {
	s := newSimulator(t)
	for _, c := range []struct {
		timeout time.Duration
		perDay  float64
		losses  float64
	}{{2 * time.Hour, 0.055, 0}, {5 * minute, 0.11, 1}, {minute, 0.4, 1}} {
		t.Run(c.timeout.String(), func(t *testing.T) {
			p := scripted(0, newLink(100*ms, 1e6))
			p.profile = "metered"
			p.script = func(w *world) {
				fw, remove := w.installFirewall(c.timeout)
				// Without an answered probe, QUIC is tried after 60 to 65 minutes, and again after at
				// least 108. The test counts the bytes between those two handshakes. The tests of
				// package liveness cover the cost of the handshakes.
				time.Sleep(67 * minute)
				atMost(t, "MB a day", w.megabytesPerDay(40*minute), c.perDay)
				atMost(t, "reconnections", float64(w.epoch()-1), c.losses)
				atMost(t, "seconds to reach the site", w.crossing(1).Seconds(), 0.1)
				atMost(t, "kB over UDP", float64(read(w, &fw.udpBytes))/1e3, 8)
				remove()
			}
			s.check(t, p)
		})
	}
}

// Each segment with payload costs an ACK too, so a message must not cause more than it needs.
func TestSplitSegmentsPerMessageOverTCP(t *testing.T) {
	const every, length = 30 * sec, 20 * minute
	s := newSimulator(t)
	for _, c := range []struct {
		device
		most float64
	}{
		{device{name: "QoS 1", qos: 1}, 2},
		{device{name: "QoS 1 command", qos: 1, down: true}, 2},
		{device{name: "QoS 0"}, 1.5}, // Every second message carries the heartbeat.
	} {
		t.Run(c.name, func(t *testing.T) {
			p := &splitPlan{plan: overTLS(0, 100*ms, 1e6), windows: defaultWindows, slack: sec}
			c.every = every
			p.profile, p.devices = "metered", []device{steadyDevice(c.device, length+2*minute)}
			p.during = func(w *world) {
				time.Sleep(minute)
				fw, _ := w.installFirewall(time.Hour)
				time.Sleep(length)
				atMost(t, "segments per message", float64(read(w, &fw.segments))/float64(length/every), c.most)
			}
			s.check(t, p.build())
		})
	}
}

// A site that is connected must not pay much more than without gateways, even in the worst case for them: the transport is
// TCP, and TLS hides the messages. Each then costs its own packets and a second TLS record.
func TestHiddenMessagesOverTCPNeedNoReport(t *testing.T) {
	s := newSimulator(t)
	for _, kind := range []deviceKind{publishingDevice, subscribingDevice} {
		t.Run(string(kind), func(t *testing.T) {
			m := s.measureAdoption(t, &adoptionCase{
				Link: newLink(600*ms, 1e6), Carriers: []string{"tls"}, Split: true, Broker: brokerSpec{TLS: tlsPassedThrough},
				Devices: []deviceSpec{{Kind: kind, Begin: firstSession, Every: 5 * sec, Timeout: 30 * sec, Retry: sec, Keepalive: minute}},
				Faults:  []incident{{Kind: brokerRestarts, At: 10 * minute, Length: sec}}, // The fault sets the length of the run.
			})
			atMost(t, "bytes relative to the control", float64(m.Sheaf.Bytes)/float64(m.Control.Bytes), 1.3)
		})
	}
}

// In packet mode over TCP, an alarm waits for the link's queue and a frame or two, but not for an upload.
func TestAlarmOvertakesAnUploadOverTCP(t *testing.T) {
	skipIfShort(t)
	const rtt = 100 * ms
	s := newSimulator(t)
	for _, rate := range []int{64e3, 200e3, 2e6} {
		t.Run(fmt.Sprint(rate), func(t *testing.T) {
			p := overTLS(0, rtt, rate)
			p.link.Queue = socketBuffer // gVisor recovers from an overflow too slowly.
			p.sessions = []session{
				{topic: 1, begin: connected, every: sec, messages: 10, noise: rate / 8 * 3},
				{topic: 2, begin: connected, every: sec, messages: 25},
			}
			p.script = func(w *world) {
				w.await("all messages", time.Hour, w.sessionsEnded)
				var delays []time.Duration
				w.locked(func() { delays = slices.Sorted(slices.Values(w.sessions[1].latencies)) })
				limit := rtt + p.link.TransmissionTime(socketBuffer/2+10_000)
				atMost(t, "seconds", delays[len(delays)-1].Seconds(), limit.Seconds())
			}
			s.check(t, p)
		})
	}
}
