package pathrace

import (
	"io"
	"testing"
	"time"
)

// The device confined has no direct path, and the device tlsOnly has one only with TLS.
const confined, tlsOnly = 7, 8

const (
	// raceEnd is when a race ends in which no path has connected.
	raceEnd = raceTime + raceTrips*rtt
	// probeStart is how long after an outage's start the site probes the direct path.
	probeStart = outageGrace + graceTrips*rtt
)

func runLimitedWorld(t *testing.T, test func(*world)) {
	runWorld(t, func(w *world) {
		w.change(func() { w.access = map[byte]Access{confined: AccessNone, tlsOnly: AccessTLS} })
		test(w)
	})
}

func (w *world) cutTunnel() { w.change(func() { w.link.Down = true }) }

// wantShortProbe checks that one unused direct connection has opened and closed since the last look at the log.
func (w *world) wantShortProbe() {
	w.t.Helper()
	w.wantLog("D")
	if _, err := w.latestLeg().other.TryRead(nil); err != io.EOF {
		w.t.Errorf("the server reads %v from the probe, want its close before the hub would count it", err)
	}
}

// A connection without a direct path outlasts an outage, and does not keep the others from the direct path. The hub
// would reset it if a probe lasted for a grace period.
func TestConfinedClientInAnOutage(t *testing.T) {
	for _, device := range []byte{confined, tlsOnly} {
		runLimitedWorld(t, func(w *world) {
			old := w.dial(device, login).want("T", 2*rtt)
			other := w.dial(1, login).want("T", 2*rtt)
			w.wantLog("T T:login T T:login")
			w.cutTunnel()
			other.began = w.clock()

			time.Sleep(probeStart + rtt)
			w.wantShortProbe()
			other.want("reset", probeStart+rtt+tunnelsGrace+rtt)
			w.wantShortProbe()

			w.dial(device, login).want("no answer", raceEnd)
			w.wantLog("")
			old.wantOpen()
		})
	}
}

func TestSiteThatKeepsAConnectionDoesNotProbeAfterARace(t *testing.T) {
	runLimitedWorld(t, func(w *world) {
		old := w.dial(confined, login).want("T", 2*rtt)
		other := w.dial(1, login).want("T", 2*rtt)
		w.cutTunnel()
		other.began = w.clock()
		w.dial(2, login).next()
		other.want("reset", probeStart)
		w.wantLog("T T:login T T:login D D:login")
		old.wantOpen()
	})
}

func TestHeldBytesOfAnEndedConnectionHideTheProbe(t *testing.T) {
	runLimitedWorld(t, func(w *world) {
		w.dial(1, login).want("T", 2*rtt)
		sender := w.dial(confined, login).want("T", 2*rtt)
		w.change(func() { w.uploadEnd = w.clock() + time.Hour })
		w.change(sender.Close)
		w.wantLog("T T:login T T:login")
		w.cutTunnel()
		time.Sleep(probeStart + rtt)
		w.wantShortProbe()
	})
}

func TestConfinedClientNeverGoesDirect(t *testing.T) {
	for _, device := range []byte{confined, tlsOnly} {
		runLimitedWorld(t, func(w *world) {
			w.dial(device, login).want("T", 2*rtt)
			w.change(func() { w.tunnel = refuses })
			w.dial(device, login).want("refused", rtt)
			w.cutTunnel()
			time.Sleep(time.Hour)
			w.wantLog("T T:login T!")
		})
	}
}

func TestConfinedLoginWaitsOutAGap(t *testing.T) {
	runLimitedWorld(t, func(w *world) {
		w.change(func() { w.thinkTime = minute })
		c := w.dial(confined, login+publish)
		time.Sleep(sec)
		w.cutTunnel()
		c.want("T", minute+2*rtt)
	})
}

// The site has seen no client yet, so it must open the direct leg to learn what the client sends.
func TestOnlyTLSTakesALimitedDirectPath(t *testing.T) {
	const afterNoHello = 11 * sec // This is the first poll after the direct leg has been open for raceEnd.
	for _, test := range []struct {
		name, first, want string
		after             time.Duration
		log               string
	}{
		{"hello", hello, "D", rtt + tunnelsGrace + rtt, "D D:hello"},
		{"login", login, "reset", raceEnd, "D"},
		{"one byte", "x", "reset", raceEnd, "D"},
		{"another record", "\x16\x03\x01\x00\x04\x02\x00\x00\x00", "reset", raceEnd, "D"},
		{"part of a hello", hello[:5], "reset", afterNoHello, "D"},
		{"nothing", "", "reset", afterNoHello, "D"},
	} {
		t.Run(test.name, func(t *testing.T) {
			runLimitedWorld(t, func(w *world) {
				w.cutTunnel()
				w.dial(tlsOnly, test.first).want(test.want, test.after)
				w.wantLog(test.log)
			})
		})
	}
}

func TestTLSFallsBackBesideAnUnencryptedClient(t *testing.T) {
	runLimitedWorld(t, func(w *world) {
		unencrypted := w.dial(tlsOnly, login).want("T", 2*rtt)
		encrypted := w.dial(tlsOnly, hello).want("T", 2*rtt)
		if got, want := w.SeenTraffic(), TrafficTLS|TrafficUnencrypted; got != want {
			t.Errorf("the server has seen the traffic %b, want %b", got, want)
		}
		w.cutTunnel()
		encrypted.began = w.clock()
		encrypted.want("reset", probeStart+rtt+tunnelsGrace+rtt)
		w.wantLog("T T:login T T:hello D D")

		w.dial(tlsOnly, hello).want("D", 2*rtt)
		w.dial(tlsOnly, login).want("reset", raceEnd)
		w.wantLog("D D:hello D")
		unencrypted.wantOpen()
	})
}

// A client of NATS sends its first bytes only after the server's.
func TestLimitedPathToAServerThatSpeaksFirst(t *testing.T) {
	for _, test := range []struct{ name, reply, log string }{{"TLS", hello, "D D:hello"}, {"unencrypted", login, "D"}} {
		t.Run(test.name, func(t *testing.T) {
			runLimitedWorld(t, func(w *world) {
				w.Presume(TrafficTLS, 0)
				w.change(func() { w.direct = greets })
				w.cutTunnel()
				c := w.dial(tlsOnly, "").want("D", rtt+tunnelsGrace)
				_ = c.Send([]byte(test.reply))
				w.wantLog(test.log)
			})
		})
	}

	runLimitedWorld(t, func(w *world) { // Nothing shows that this server has TLS.
		w.change(func() { w.direct = greets })
		w.cutTunnel()
		w.dial(tlsOnly, "").want("reset", raceEnd)
	})
}

// A modem's socket may open long before the device begins its handshake.
func TestLateHelloToAKnownTLSServer(t *testing.T) {
	for _, test := range []struct{ name, first, log string }{{"TLS", hello, "D D:hello"}, {"unencrypted", login, "D"}} {
		t.Run(test.name, func(t *testing.T) {
			runLimitedWorld(t, func(w *world) {
				w.Presume(TrafficTLS, 0)
				w.cutTunnel()
				c := w.dial(tlsOnly, "")
				time.Sleep(2 * raceEnd)
				_ = c.Send([]byte(test.first))
				w.wantLog(test.log)
			})
		})
	}
}
