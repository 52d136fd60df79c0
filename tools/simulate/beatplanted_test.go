//go:build linux

package simulate

import (
	"bytes"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// The checks of keepalives detect a planted violation of safety or recovery.
func TestPlantedFaultsOfKeepalives(t *testing.T) {
	const end = 2 * minute
	s := newSimulator(t)
	isBeat := func(_ time.Duration, segment header.TCP) bool { return string(segment.Payload()) == amqpProtocol.beat }
	// A replacement must keep the sum of the 16-bit words, so that TCP does not notice it.
	replaces := func(old, new string) plantedFault {
		return func(s *site, packet []byte, _ header.TCP) {
			s.fromGateway(bytes.Replace(packet, []byte(old), []byte(new), 1))
		}
	}
	for _, test := range []struct {
		want    promise
		library string
		gateway int
		fault   plantedFault
	}{
		{"", "nats.go", 0, replaces("", "")},
		{disconnected, "pika", 0, discards(isBeat)},
		{wrongMessage, "pika", 1, replaces("plant", "anplt")},
		{unnoticed, "ws-with-mqtt", 1, discards(func(now time.Duration, _ header.TCP) bool { return now >= end })},
	} {
		c := &beatCase{Link: newLink(100*ms, 1e6), Carriers: []string{"quic"}, Clients: []beatClient{{
			Library: test.library, Interval: 10 * sec, Begin: firstSession, End: end,
			Traffic: [2]beatTraffic{clientRole: {First: 45 * sec, Every: minute, Until: never}},
		}}}
		run := newBeatTrial(t, c)
		p := run.splitPlan()
		p.bug = plantAt(test.gateway, test.fault)
		wantFinding(t, s.findingsOf(t, run, p), test.want)
	}
}

// A host notices a pong that overtakes a message, as it would if a gateway answered a flush.
func TestPlantedPongOfAFlush(t *testing.T) {
	for _, library := range []string{"nats.go", "ws"} {
		c := &beatCase{Link: newLink(100*ms, 1e6), Carriers: []string{"quic"}, Clients: []beatClient{{
			Library: library, Interval: minute, Begin: firstSession, End: minute,
			Traffic: [2]beatTraffic{clientRole: {First: 10 * sec, Every: minute, Until: never, Flushes: true}},
		}}}
		run := newBeatTrial(t, c)
		run.observe = func(w *world) {
			w.sleepUntil(firstSession + 10*sec + ms)
			run.locked(func() {
				client := run.conns[0].hosts[clientRole]
				layer := protocolLayer
				if len(client.pings[layer]) == 0 {
					layer = webSocketLayer
				}
				must(client.takeAnswerLocked(layer, ""))
			})
		}
		wantFinding(t, newSimulator(t).findingsOf(t, run, run.splitPlan()), falseConfirmation)
	}
}

// An outage excuses only the bytes that the gateways' permitted delay could move into it.
func TestOnlyANarrowEscapeCountsAsAnOutage(t *testing.T) {
	const begin, length, rtt = minute, 13 * sec, 100 * ms
	for _, test := range []struct {
		kind     string
		at, want time.Duration
	}{
		{"stall", begin - 3*rtt - ms, begin - 3*rtt - ms},
		{"stall", begin - 3*rtt, begin + length},
		{"blackout", begin + rtt, begin + length},
		{"blackout-one-way", begin + rtt + ms, begin + rtt + ms},
		{"loss", begin, begin},
	} {
		c := &beatCase{Link: newLink(rtt, 1e6), Faults: []faultSpec{{Kind: test.kind, At: begin, Length: length}}}
		if got := c.latestArrival(test.at); got != test.want {
			t.Errorf("beside a %s at %v, bytes of %v may arrive at %v, want %v", test.kind, begin, test.at, got, test.want)
		}
	}
}
