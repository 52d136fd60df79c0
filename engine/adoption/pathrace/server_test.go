package pathrace

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/engine/ways"
	"sheaf/engine/ways/dialogue"
)

// These are the times at the tests' round trip.
const (
	tunnelsHeadStart = headStart + headStartTrips*rtt
	tunnelsGrace     = grace + graceTrips*rtt
	// afterSilence is when a direct leg is used if the tunnel's has been silent from the start.
	afterSilence = tunnelsHeadStart + rtt + tunnelsGrace
)

func TestOneConnection(t *testing.T) {
	for name, c := range map[string]struct {
		tunnel, direct behaviour
		first          string
		want           string
		after          time.Duration
		log            string
	}{
		"the tunnel works":         {answers, answers, login, "T", 2 * rtt, "T T:login"},
		"the server speaks first":  {greets, greets, "", "T", rtt, "T"},
		"the hub is refused":       {refuses, answers, login + publish, "D", 3 * rtt, "T! D D:login+publish"},
		"the hub's SYNs vanish":    {drops, answers, login + publish, "D", afterSilence + rtt, "D D:login+publish"},
		"a proxy closes":           {closes, answers, login, "D", 4 * rtt, "T D D:login"},
		"a proxy closes silently":  {closes, greets, "", "D", 3 * rtt, "T D"},
		"a proxy ignores a hello":  {ignores, answers, hello, "D", rtt + afterSilence + rtt, "T T:hello D D:hello"},
		"a proxy never greets":     {ignores, greets, "", "D", rtt + afterSilence, "T D"},
		"a message may be lost":    {closes, answers, login + publish, "reset", 2 * rtt, "T"},
		"a message has arrived":    {ignores, answers, login + publish, "reset", rtt + afterSilence, "T T:login+publish D"},
		"an unknown protocol":      {closes, answers, "?", "closed", 2 * rtt, "T"},
		"the server is down":       {refuses, refuses, login, "refused", 2 * rtt, "T! D!"},
		"the server rejects all":   {closes, closes, login, "closed", 4 * rtt, "T D"},
		"the server's host is off": {drops, drops, login, "no answer", raceTime + raceTrips*rtt, ""},
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, func(w *world) {
				w.change(func() { w.tunnel, w.direct = c.tunnel, c.direct })
				w.dial(1, c.first).want(c.want, c.after)
				w.wantLog(c.log)
			})
		})
	}
}

func TestQuietConnectionsStayInTheTunnel(t *testing.T) {
	runWorld(t, func(w *world) {
		late := w.dial(1, "")
		time.Sleep(minute)
		_ = late.Send([]byte(login))
		late.want("T", minute+rtt)
		w.wantLog("T D T:login")

		w.change(func() { w.tunnel = ignores })
		sink := w.dial(2, "?")
		time.Sleep(minute)
		sink.wantOpen()
		w.wantLog("T T:?")
	})
}

func TestHeldBytesAreBounded(t *testing.T) {
	for size, want := range map[int]string{dialogue.MaxGreetingLength - 1: "D", dialogue.MaxGreetingLength: "closed"} {
		runWorld(t, func(w *world) {
			w.change(func() { w.tunnel = closes })
			const header = "GET /"
			if got := w.dial(1, header+strings.Repeat("x", size-len(header))).next(); got != want {
				t.Errorf("with %d bytes the client has got %q, want %q", size, got, want)
			}
		})
	}
}

// The gateway has acknowledged these bytes, so they must arrive although their sender has gone.
func TestBytesBeforeAnEndArrive(t *testing.T) {
	for _, end := range []func(*client){func(c *client) { _ = c.CloseWrite() }, func(c *client) { c.Reset() }} {
		runWorld(t, func(w *world) {
			w.change(func() { w.tunnel = drops })
			c := w.dial(1, login+publish)
			time.Sleep(tunnelsHeadStart + 2*rtt)
			end(c)
			time.Sleep(minute)
			w.wantLog("D D:login+publish")
		})
	}
}

func TestAbandonedBytesPrecedeTheNextAttempt(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = drops })
		c := w.dial(1, login+publish)
		time.Sleep(5 * sec)
		_ = c.CloseWrite()
		w.wantLog("D D:login+publish")
		w.dial(1, login).want("D", 2*rtt)
	})
}

// The client's timeout expires so soon after its login that the close may be a half-close.
func TestNextAttemptEndsTheRaceOfAClosedLogin(t *testing.T) {
	for first, want := range map[string]string{login: "D", login + publish: "D D:login+publish"} {
		runWorld(t, func(w *world) {
			w.change(func() { w.tunnel = drops })
			c := w.dial(1, first)
			time.Sleep(tunnelsHeadStart + 2*rtt)
			_ = c.CloseWrite()
			time.Sleep(rtt)
			w.dial(1, "").leave()
			w.wantLog(want)
			time.Sleep(minute)
			w.wantLog("D")
		})
	}
}

func TestHelloDoesNotWaitForTheHub(t *testing.T) {
	runWorld(t, func(w *world) {
		w.dial(1, hello).want("T", 2*rtt)
		c := w.dial(2, hello)
		<-c.answered
		if w.clock() != c.began {
			t.Errorf("the SYN has waited for %v", w.clock()-c.began)
		}
		c.want("T", 2*rtt)
		w.change(func() { w.tunnel = refuses })
		w.dial(3, hello+publish).want("D", 3*rtt)
		w.wantLog("T T:hello T T:hello T! D D:hello+publish")
	})
}

func TestFailureIsRemembered(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = refuses })
		w.dial(3, login).want("D", 3*rtt).Reset()
		w.wantLog("T! D D:login")
		for _, avoidance := range []time.Duration{minute, 2 * minute, 4 * minute, 8 * minute, 15 * minute, 15 * minute} {
			w.dial(1, login).want("D", 3*rtt).Reset()
			time.Sleep(avoidance - sec)
			w.dial(2, login).want("D", 2*rtt).Reset()
			w.wantLog("T! D D:login D D:login")
			time.Sleep(sec)
		}
		if s := w.Status(); !s.IsFailing || s.Direct != 1 || s.Cause != CauseRefused {
			t.Errorf("the status is %+v", s)
		}
		w.change(func() { w.tunnel = answers })
		w.dial(1, login).want("T", 2*rtt)
		time.Sleep(ways.CountTime)
		if s := w.Status(); s.IsFailing || s.Direct != 0 {
			t.Errorf("the status is still %+v", s)
		}
	})
}

// The server's banner waits on the direct leg during the tunnel's grace period, which does not make that server slow.
func TestFailureIsRememberedForAServerThatSpeaksFirst(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel, w.direct = drops, greets })
		w.dial(1, "").want("D", afterSilence)
		w.dial(1, "").want("D", rtt)
	})
}

func TestDevicesThatFailTogetherCountOnce(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = closes })
		for device := range byte(3) {
			w.dial(device, login+publish).want("reset", 2*rtt)
		}
		for device := range byte(3) {
			w.dial(device, login+publish).want("D", 2*rtt)
		}
		w.change(func() { w.tunnel = answers })
		time.Sleep(minute)
		w.dial(3, login).want("T", 2*rtt)
	})
}

func TestTunnelServesWhileOnlyItWorks(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = refuses })
		w.dial(1, login).want("D", 3*rtt)
		w.change(func() { w.tunnel, w.direct = answers, drops })
		w.dial(1, login).want("T", tunnelsHeadStart+2*rtt)
	})
}

func TestResetDeviceGoesDirectlyNextTime(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = closes })
		w.dial(1, login+publish).want("reset", 2*rtt)
		w.wantLog("T")
		time.Sleep(20 * minute)
		for _, pause := range []time.Duration{3 * minute, 6 * minute, time.Hour} {
			w.dial(1, login+publish).want("D", 2*rtt).Reset()
			time.Sleep(pause - sec)
			w.dial(1, login+publish).want("D", 2*rtt).Reset()
			w.wantLog("D D:login+publish D D:login+publish")
			time.Sleep(sec)
			w.dial(1, login+publish).want("reset", 2*rtt)
			w.wantLog("T")
		}
	})
}

func TestImpatientDeviceGoesDirectlyNextTime(t *testing.T) {
	for name, giveUp := range map[string]func(*client){
		"before the handshake": func(c *client) { c.leave() },
		"after the handshake": func(c *client) {
			time.Sleep(3 * sec)
			_ = c.CloseWrite()
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, func(w *world) {
				w.change(func() { w.tunnel = drops })
				giveUp(w.dial(1, login))
				time.Sleep(minute)
				w.wantLog("D")
				w.dial(1, login).want("D", 2*rtt)
			})
		})
	}
}

// The client gives up before the tunnel's head start has ended. Only a hub that answers shows that the link works.
func TestVeryImpatientDeviceGoesDirectlyNextTime(t *testing.T) {
	for isHubHeard, want := range map[bool]string{true: "D", false: "T"} {
		runWorld(t, func(w *world) {
			w.change(func() { w.tunnel = ignores })
			c := w.dial(1, login)
			time.Sleep(2 * sec)
			w.change(func() {
				w.tunnel = answers
				if isHubHeard {
					w.link.Heard = w.clock()
				}
			})
			_ = c.CloseWrite()
			time.Sleep(minute)
			w.wantLog("T T:login")
			w.dial(1, login).want(want, 2*rtt)
		})
	}
}

func TestDeviceThatGivesUpAfterAGapKeepsTheTunnel(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.link.Down, w.tunnel = true, ignores })
		c := w.dial(1, login)
		time.Sleep(sec)
		w.change(func() { w.link.Down = false })
		time.Sleep(sec)
		_ = c.CloseWrite()
		w.change(func() { w.tunnel = answers })
		time.Sleep(sec)
		w.dial(1, login).want("T", 2*rtt)
	})
}

func TestDeviceWhoseLoginIsUnderWayKeepsTheTunnel(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = stalls })
		c := w.dial(1, login)
		time.Sleep(3 * sec)
		_ = c.CloseWrite()
		w.change(func() { w.tunnel = answers })
		w.dial(1, login).want("T", 2*rtt)
	})
}

func TestSlowServerIsNoFailure(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.thinkTime = 10 * sec })
		w.dial(1, hello).want("D", rtt+afterSilence+rtt+10*sec)
		w.dial(2, hello).want("T", 2*rtt+10*sec)
	})
}

func TestStartingServerIsReachedThroughTheTunnel(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel, w.direct = refuses, refuses })
		w.dial(1, login).want("refused", 2*rtt)
		c := w.dial(1, login)
		time.Sleep(rtt + rtt/2)
		w.change(func() { w.tunnel, w.direct = answers, answers })
		c.want("T", 4*rtt)
		w.wantLog("T! D! T! D T T:login")
	})
}

func TestGapResetsNothing(t *testing.T) {
	for _, length := range []time.Duration{3 * sec, 11 * sec, 20 * sec, 100 * sec} {
		runWorld(t, func(w *world) {
			old := w.dial(1, login).want("T", 2*rtt)
			w.gap(length, 3*sec)
			time.Sleep(length - 2*sec)
			if got := w.dial(2, login).next(); got != "T" {
				t.Errorf("after a gap of %v a new client has got %q", length, got)
			}
			time.Sleep(5 * minute)
			old.wantOpen()
		})
	}
}

func TestImpatientDeviceResetsNoOtherAfterAGap(t *testing.T) {
	runWorld(t, func(w *world) {
		old := w.dial(1, login).want("T", 2*rtt)
		w.gap(minute, 3*sec)
		time.Sleep(minute)
		w.dial(2, login).leave()
		time.Sleep(sec)
		w.dial(2, login).want("D", 2*rtt)
		time.Sleep(minute)
		old.wantOpen()
	})
}

// The link returns for long enough to answer the probe, but not for the tunnel.
func TestSecondGapResetsNothing(t *testing.T) {
	runWorld(t, func(w *world) {
		old := w.dial(1, login).want("T", 2*rtt)
		w.change(func() { w.link.Down = true })
		time.Sleep(outageGrace + 2*sec)
		w.change(func() { w.gapEnd = w.clock() + minute })
		time.Sleep(minute + 20*sec)
		w.change(func() { w.link.Down = false })
		time.Sleep(minute)
		old.wantOpen()
	})
}

func TestOutageMovesDevicesOnlyToAPathThatWorks(t *testing.T) {
	runWorld(t, func(w *world) {
		old := w.dial(1, login).want("T", 2*rtt)
		w.wantLog("T T:login")
		w.change(func() { w.link.Down, w.direct = true, refuses })
		time.Sleep(time.Hour)
		old.wantOpen()
		w.wantLog("D!")

		w.change(func() { w.link.Down = false })
		w.change(func() { w.link.Down, w.direct = true, answers })
		old.began = w.clock()
		old.want("reset", outageGrace+graceTrips*rtt+rtt+tunnelsGrace)
		moved := w.dial(1, login).want("D", 2*rtt)
		w.wantLog("D D D:login")

		time.Sleep(time.Hour)
		w.change(func() { w.link.Down = false })
		w.dial(2, login).want("T", 2*rtt)
		moved.began = w.clock() - 2*rtt
		moved.want("reset", ways.FirstPause)
	})
}

func TestAnnouncedRestartCostsOneReconnect(t *testing.T) {
	for length, want := range map[time.Duration]string{restartTime - sec: "T", restartTime + sec: "D"} {
		runWorld(t, func(w *world) {
			w.change(func() { w.link.Down, w.link.Shutdown = true, true })
			c := w.dial(1, login)
			time.Sleep(length)
			w.change(func() { w.link = Link{RTT: rtt} })
			if got := c.next(); got != want {
				t.Errorf("after a stop of %v the client has got %q, want %q", length, got, want)
			}
		})
	}
}

func TestDevicesReturnAfterOneHasGotThrough(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = refuses })
		open := map[*client]bool{}
		for _, c := range []*client{w.dial(1, login), w.dial(2, login)} {
			open[c.want("D", 3*rtt)] = true
		}
		failedAt := w.clock()
		for device := range byte(2) {
			open[w.dial(3+device, login).want("D", 2*rtt)] = true
		}
		// takeReset returns the one client that has been reset since the last call.
		takeReset := func() (reset *client) {
			t.Helper()
			w.change(func() {})
			for c := range open {
				if _, err := c.TryRead(nil); !strings.Contains(err.Error(), "reset") {
					continue
				}
				if reset != nil {
					t.Fatal("two clients have been reset")
				}
				reset = c
				delete(open, c)
			}
			return reset
		}
		time.Sleep(failedAt + ways.FirstPause - ms - w.clock())
		if takeReset() != nil {
			t.Fatal("a client has been reset early")
		}
		time.Sleep(ms)
		relapsed := w.dial(takeReset().address.Addr().As4()[3], login).want("D", 3*rtt)

		w.change(func() { w.tunnel = answers })
		time.Sleep(2*ways.FirstPause - sec)
		if takeReset() != nil {
			t.Fatal("the second trial is early")
		}
		time.Sleep(sec - 3*rtt)
		w.dial(takeReset().address.Addr().As4()[3], login).want("T", 2*rtt)
		for range 2 {
			time.Sleep(returnInterval)
			if takeReset() == nil {
				t.Error("the others do not follow")
			}
		}
		relapsed.want("reset", 2*ways.FirstPause+3*returnInterval)
	})
}

func TestReconnectReturnsAllAtOnce(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = refuses })
		a, b := w.dial(1, login).want("D", 3*rtt), w.dial(2, login).want("D", 3*rtt)
		w.Reconnect()
		w.change(func() { w.tunnel = answers })
		began := w.clock()
		if a.next() != "reset" || b.next() != "reset" || w.clock()-began != returnInterval {
			t.Errorf("the clients were not reset in %v", returnInterval)
		}
		w.dial(1, login).want("T", 2*rtt)
	})
}

func TestResetAndClose(t *testing.T) {
	runWorld(t, func(w *world) {
		kept, other := w.dial(1, login).want("T", 2*rtt), w.dial(2, login).want("T", 2*rtt)
		w.Reset(func(client netip.Addr) bool { return client == kept.address.Addr() })
		other.want("reset", 2*rtt+answerTime)
		w.change(func() { w.tunnel = drops })
		waiting := w.dial(3, login)
		time.Sleep(sec)
		w.Close()
		waiting.want("no answer", sec)
		w.dial(4, login).want("no answer", 0)
		kept.wantOpen()
	})
}

func TestClientMayAnswerBeforeItsReset(t *testing.T) {
	for _, quiet := range []time.Duration{0, answerTime - ms, answerTime, minute} {
		runWorld(t, func(w *world) {
			c := w.dial(1, login).want("T", 2*rtt)
			time.Sleep(quiet)
			w.Reset(func(netip.Addr) bool { return false })
			c.want("reset", 2*rtt+max(quiet, answerTime))
		})
	}
}

func TestStallIsNoRoundTrip(t *testing.T) {
	for _, c := range []struct{ smoothed, shortest, want time.Duration }{
		{300 * ms, rtt, 300 * ms}, {10 * sec, rtt, 900 * ms}, {4 * sec, 1500 * ms, 4 * sec}, {10 * sec, 0, 10 * sec},
	} {
		if got := PlausibleRTT(c.smoothed, c.shortest); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

// The site's CPU is busy with other devices' handshakes.
func TestWaitForTheSitesCPUIsNoFailureOfTheTunnel(t *testing.T) {
	const queue = 20 * sec
	runWorld(t, func(w *world) {
		w.change(func() { w.queueTime, w.thinkTime = queue, queue })
		impatient := w.dial(1, hello)
		time.Sleep(5 * sec)
		impatient.Close()
		time.Sleep(sec)
		w.dial(1, hello).want("T", queue+2*rtt)
		w.wantLog("T T:hello T T:hello")
	})
}

// A few bytes that begin like a greeting may be a whole message of another protocol.
func TestFragmentOfAGreetingIsNotRepeated(t *testing.T) {
	for length, want := range map[int]string{1: "reset", dialogue.MinGreetingLength - 1: "reset", dialogue.MinGreetingLength: "D"} {
		runWorld(t, func(w *world) {
			w.change(func() { w.tunnel = ignores })
			c := w.dial(1, hello[:length])
			time.Sleep(sec)
			leg := w.latestLeg()
			leg.other.Reset()
			if got := c.next(); got != want {
				t.Errorf("after %d bytes, the client has got %q, want %q", length, got, want)
			}
		})
	}
}

func TestFragmentOfAGreetingNeedsNoAnswer(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = ignores })
		c := w.dial(1, hello[:1])
		time.Sleep(minute)
		c.wantOpen()
		w.wantDirect(0, CauseNone)
	})
}
