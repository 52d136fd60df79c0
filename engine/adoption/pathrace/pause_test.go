package pathrace

import (
	"testing"
	"time"
)

// greetings has a whole greeting of each protocol.
var greetings = map[string]string{
	"TLS":       hello,
	"MQTT":      login,
	"AMQP":      "AMQP\x00\x00\x09\x01",
	"STOMP":     "CONNECT\nlogin:a\n\n\x00",
	"WebSocket": "GET / HTTP/1.1\r\nUpgrade: websocket\r\n\r\n",
}

// wantTrusted checks that the given devices still try the tunnel first.
func (w *world) wantTrusted(devices ...byte) {
	w.t.Helper()
	w.change(func() { w.tunnel, w.direct = answers, answers })
	for _, device := range devices {
		w.dial(device, login).want("T", 2*rtt)
	}
}

func TestPauseInsideAGreetingIsNoFailure(t *testing.T) {
	ends := map[string]func(c *client, leg *pipeEnd, rest string){
		"the client goes on": func(c *client, leg *pipeEnd, rest string) {
			_ = c.Send([]byte(rest))
			time.Sleep(rtt / 2)
			_ = leg.other.Send([]byte("T"))
			c.want("T", c.w.clock()-c.began)
		},
		"the client closes": func(c *client, _ *pipeEnd, _ string) { c.Close() },
		"the client resets": func(c *client, _ *pipeEnd, _ string) { c.Reset() },
		"the server closes": func(c *client, leg *pipeEnd, _ string) {
			leg.other.Close()
			c.want("reset", c.w.clock()-c.began)
		},
	}
	for protocol, greeting := range greetings {
		for name, end := range ends {
			t.Run(protocol+"/"+name, func(t *testing.T) {
				for _, pause := range []time.Duration{rtt + pauseTime, 3 * sec, 7 * sec, minute} {
					for _, cut := range []int{1, len(greeting) - 1} {
						runWorld(t, func(w *world) {
							w.change(func() { w.tunnel, w.direct = ignores, ignores })
							c := w.dial(1, greeting[:cut])
							time.Sleep(pause)
							w.change(func() { w.link.Heard = w.clock() })
							w.wantLog("T T:" + greeting[:cut])
							end(c, w.latestLeg(), greeting[cut:])
							time.Sleep(sec)
							w.wantDirect(0, CauseNone)
							w.wantTrusted(1)
						})
					}
				}
			})
		}
	}
}

// The close is too early to show that the client has given up, so the server gets it and closes too.
func TestClientThatQuitsInsideItsGreetingIsNoFailure(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = ignores })
		c := w.dial(1, login[:10])
		time.Sleep(2 * rtt)
		_ = c.CloseWrite()
		c.want("reset", 2*rtt)
		w.wantLog("T T:" + login[:10])
		w.wantTrusted(1)
	})
}

func TestPauseBeforeAGreetingIsNoFailure(t *testing.T) {
	for name, end := range map[string]func(c *client, leg *pipeEnd){
		"the client resets": func(c *client, _ *pipeEnd) { c.Reset() },
		"the server closes": func(c *client, leg *pipeEnd) {
			leg.other.Close()
			time.Sleep(sec)
			_ = c.Send([]byte(login))
			c.want("D", 6*sec+rtt)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, func(w *world) {
				c := w.dial(1, "")
				time.Sleep(sec)
				leg := w.latestLeg()
				time.Sleep(4 * sec)
				end(c, leg)
				w.wantTrusted(1)
			})
		})
	}
}

// A server that speaks first has no greeting to wait for, so its close counts against the tunnel.
func TestLateCloseOfAServerThatSpeaksFirstIsAFailure(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel, w.direct = ignores, ignores })
		c := w.dial(1, "")
		time.Sleep(2*rtt + pauseTime)
		w.latestLeg().other.Close()
		time.Sleep(2 * rtt)
		_ = w.latestLeg().other.Send([]byte("D"))
		c.want("D", 4*rtt+pauseTime)
		w.wantDirect(1, CauseClosed)
	})
}

// The direct leg has connected while the client was silent.
func TestGraceRunsFromTheEndOfTheGreeting(t *testing.T) {
	for pause, want := range map[time.Duration]string{tunnelsGrace - ms: "D", tunnelsGrace + ms: "T"} {
		runWorld(t, func(w *world) {
			w.change(func() { w.tunnel = ignores })
			c := w.dial(1, "")
			time.Sleep(sec)
			leg := w.latestLeg()
			time.Sleep(2 * sec)
			_ = c.Send([]byte(login[:10]))
			time.Sleep(pause)
			_ = c.Send([]byte(login[10:]))
			time.AfterFunc(tunnelsGrace+rtt, func() { _ = leg.other.Send([]byte("T")) })
			c.want(want, 3*sec+pause+tunnelsGrace+rtt)
		})
	}
}

func TestPauseHidesNoFailureOfTheTunnel(t *testing.T) {
	for name, c := range map[string]struct {
		tunnel behaviour
		// The client sends the rest of its login after pause. The tunnel is down from downAfter on, unless that is zero.
		pause, downAfter time.Duration
		after            time.Duration
	}{
		"a proxy ignores a short pause": {ignores, 2 * sec, 0, rtt + afterSilence + rtt},
		"a proxy ignores a long pause":  {ignores, minute, 0, minute + rtt + tunnelsGrace + rtt},
		"a proxy closes":                {closes, minute, 0, 4 * rtt},
		"the hub is refused":            {refuses, minute, 0, 3 * rtt},
		"the hub's SYNs vanish":         {drops, minute, 0, afterSilence + rtt},
		"the tunnel dies":               {stalls, 5 * sec, 3 * sec, 3*sec + rtt + rtt + tunnelsGrace + rtt},
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, func(w *world) {
				w.change(func() { w.tunnel = c.tunnel })
				device := w.dial(1, login[:10])
				time.AfterFunc(c.pause, func() { _ = device.Send([]byte(login[10:])) })
				if c.downAfter != 0 {
					time.Sleep(c.downAfter)
					w.change(func() { w.link.Down = true })
				}
				device.want("D", c.after)
				w.dial(1, login).want("D", 2*rtt)
			})
		})
	}
}

// dialMute returns a client that has closed its direction without a byte, as a check of the port does.
func (w *world) dialMute(device byte) *client {
	c := w.dial(device, "")
	_ = c.CloseWrite()
	return c
}

func TestCheckOfThePortIsNoFailure(t *testing.T) {
	runWorld(t, func(w *world) {
		w.dialMute(1).want("closed", 2*rtt)
		w.wantLog("T D")

		time.Sleep(muteTime - 8*rtt - 1)
		for range 9 {
			w.dialMute(1).want("closed", rtt)
		}
		w.wantLog("T T T T T T T T T")
		w.dialMute(1).want("closed", 2*rtt)
		w.wantLog("T D")

		w.wantDirect(0, CauseNone)
		w.wantTrusted(1)
	})
}

// The client only listens, and a proxy turns the hub away.
func TestMuteClientGetsItsAnswerDirectly(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel, w.direct = closes, greets })
		w.dialMute(1).want("D", 3*rtt)
		w.wantDirect(1, CauseClosed)
	})
}
