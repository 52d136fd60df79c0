package keepalive

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"
)

const sec = time.Second

func connectWith(keepalive uint16) string {
	return packet(0x10, v311+"\x02"+string(binary.BigEndian.AppendUint16(nil, keepalive))+clientID)
}

// The client sends the same packet at a fixed interval. The hub hears the site all the time, but no
// frame takes a hint along before it is due.
func TestBrokerIsPingedAtTheClientsPace(t *testing.T) {
	for name, test := range map[string]struct {
		keepalive      uint16
		packet         string
		every          time.Duration
		holds          bool
		longest, final time.Duration // These are the broker's longest silence and its last one.
		hints, urgent  int
	}{
		"pings at the keepalive":      {60, ping, 60 * sec, false, 45 * sec, 45 * sec, 0, 0},
		"pings at half of it":         {20, ping, 10 * sec, false, 10 * sec, 10 * sec, 1, 0},
		"pings without a keepalive":   {0, ping, 20 * sec, false, 20 * sec, 20 * sec, 1, 0},
		"quick pings":                 {3600, ping, 3 * sec, false, 3 * sec, 3 * sec, 1, 1},
		"a flood of pings":            {60, ping, sec / 10, false, minPeriod, minPeriod, 1, 1},
		"rare pings":                  {3600, ping, 30 * time.Minute, false, maxPeriod, maxPeriod, 0, 0},
		"messages that a window hold": {60, publish0, 15 * sec, true, 15 * sec, 15 * sec, 1, 0},
		"messages that leave at once": {60, publish0, 15 * sec, false, 45 * sec, 45 * sec, 0, 0},
	} {
		site, hub := handshake(connectWith(test.keepalive), connack)
		var sent uint16
		var pingedAt, longest, final time.Duration
		var hints, urgents int
		sendBy := Never
		for now := paceUnit; now <= 10*time.Minute; now += paceUnit {
			if now%test.every == 0 {
				send(site, now, test.packet)
				deliver(site, now, true, "")
			}
			hint, due := site.Hint(test.holds)
			if due <= now {
				urgents++
			}
			sendBy = min(sendBy, due)
			if hint != sent {
				sent = hint
				hints++
			}
			if sendBy <= now {
				hub.SetHint(hint)
				sendBy = Never
			}
			hub.PeerHeard(now)
			hub.Tick(now, true)
			if deliver(hub, now, true, "") == ping {
				send(hub, now, pong)
				final, pingedAt = now-pingedAt, now
				longest = max(longest, final)
			}
		}
		if longest != test.longest || final != test.final || hints != test.hints || urgents != test.urgent {
			t.Errorf("%s: the broker waited up to %v, and %v in the end; %d hints, %d urgent", name, longest, final, hints, urgents)
		}
	}
}

func TestPaceGrowsWithTheLongestSilence(t *testing.T) {
	site, _ := handshake(connect, connack)
	var now time.Duration
	for _, step := range []struct{ silence, want time.Duration }{{0, minPeriod}, {3 * sec, 3 * sec}, {5 * sec, 3 * sec}, {sec, 3 * sec}, {80 * sec, 45 * sec}} {
		now += step.silence
		send(site, now, ping)
		if hint, _ := site.Hint(false); time.Duration(hint)*paceUnit != step.want {
			t.Errorf("after a silence of %v, the hint is %d", step.silence, hint)
		}
	}
}

func TestPeerCannotMakeTheHubFloodItsBroker(t *testing.T) {
	_, hub := handshake(connect, connack)
	hub.SetHint(1)
	if at := hub.Deadline(true); at != minPeriod {
		t.Errorf("the first ping is due at %v", at)
	}
}

func TestAnswersWaitWhileTheBrokerIsStalled(t *testing.T) {
	site, hub := handshake(connectWith(0), connack)
	pass := func(now time.Duration) string {
		hub.Tick(now, true)
		deliver(hub, now, true, "")
		hint, _ := hub.Hint(false)
		site.SetHint(hint)
		send(site, now, ping)
		return deliver(site, now, true, "")
	}
	if pass(earlyPeriod) != pong || hub.Deadline(true) != earlyPeriod+stallTime || pass(earlyPeriod+stallTime-1) != pong {
		t.Error("the answers stop early")
	}
	if pass(earlyPeriod+stallTime) != "" || pass(time.Hour) != "" {
		t.Error("the client is answered without a broker")
	}
	send(hub, time.Hour, pong)
	if got := pass(time.Hour); got != pong+pong+pong {
		t.Errorf("the client got %q once the broker was back", got)
	}
}

func TestPUBRECMakesRoom(t *testing.T) {
	const publish2, pubrec, pubrel, pubcomp = "\x34\x05\x00\x01t\x00\x01", "\x50\x02\x00\x01", "\x62\x02\x00\x01", "\x70\x02\x00\x01"
	site, _ := handshake(connect, connack)
	send(site, 0, publish2+publish2)
	deliver(site, 0, true, pubrec)
	send(site, 0, pubrel)
	deliver(site, 0, true, pubcomp)
	if n := site.InFlight(); n != 1 {
		t.Errorf("%d of two messages are in flight after one exchange", n)
	}
}

func TestSlowClientIsReportedAsSilentOnlyOnce(t *testing.T) {
	const every = 5 * time.Minute
	site, _ := handshake(connectWith(0), connack)
	var reports []time.Duration
	for now := sec; now < 20*every; now += sec {
		if now%every == 0 && now <= 10*every {
			send(site, now, publish0)
		}
		if now >= site.Deadline(true) {
			site.Tick(now, true)
		}
		if hint, due := site.Hint(true); hint == hintSilent && due <= now {
			reports = append(reports, now)
		}
	}
	if want := []time.Duration{minSilence, 10*every + every*3/2}; !slices.Equal(reports, want) {
		t.Errorf("the client was reported at %v, want %v", reports, want)
	}
}

// The client has a keepalive of 10 s, pings ten times, and dies.
func TestLateClientIsReportedAsSilent(t *testing.T) {
	for _, test := range []struct {
		every, last time.Duration // last is the silence after which its death is reported.
		needless    int
	}{
		{5 * sec, 10*sec + pingSlack, 0},
		{10*sec + pingSlack, 10*sec + 2*pingSlack, 0},
		{10*sec + pingSlack + paceUnit, 10*sec + 2*pingSlack + paceUnit, 1},
		{15 * sec, 15 * sec, 1},
		{15*sec + paceUnit, 15 * sec, 10},
	} {
		site, _ := handshake(connectWith(10), connack)
		var reports []time.Duration
		for now := paceUnit; now < 20*test.every; now += paceUnit {
			if now%test.every == 0 && now <= 10*test.every {
				send(site, now, ping)
			}
			site.Tick(now, true)
			if hint, due := site.Hint(true); hint == hintSilent && due <= now {
				reports = append(reports, now)
			}
		}
		if len(reports) != test.needless+1 || reports[test.needless] != 10*test.every+test.last {
			t.Errorf("%+v: reported at %v", test, reports)
		}
	}
}

func TestPunctualClientMayCheckItsKeepaliveRarely(t *testing.T) {
	for keepalive, want := range map[uint16]time.Duration{10: 10*sec + pingSlack, 11: 11*sec + longPingSlack} {
		site, _ := handshake(connectWith(keepalive), connack)
		if got := site.silentAt(); got != want {
			t.Errorf("with a keepalive of %d s, the client is overdue after %v, want %v", keepalive, got, want)
		}
	}
}
