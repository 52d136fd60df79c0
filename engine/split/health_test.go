package split

import (
	"context"
	"testing"
	"time"

	"sheaf/engine/observe"
	"sheaf/engine/split/hold"
	"sheaf/internal/base/system"
	"sheaf/parsers/builtin"
)

func TestWindowIsNotBlamedForTheOtherEnd(t *testing.T) {
	for name, event := range map[string]func(*link, *host){
		"hub restarts":  func(l *link, _ *host) { l.down(); l.hub.Reset(); l.up() },
		"link is down":  func(l *link, _ *host) { l.down() },
		"broker closes": func(_ *link, server *host) { _ = server.CloseWrite() },
	} {
		bubble(t, func(t *testing.T, l *link) {
			client, server := l.connect(connect)
			client.send(publish1)
			event(l, server)
			time.Sleep(sec)
			_ = client.Send([]byte(duplicate))
			client.Reset()
			if s := l.site.Status(); s.Abandoned+s.Resent > 0 {
				t.Errorf("%s: the site's status is %+v, want nothing abandoned or resent", name, s)
			}
		})
	}
}

func TestRepeatWithANewIdentifierIsImpatience(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(connect)
		client.send("\x32\x06\x00\x01t\x00\x01a")
		time.Sleep(5 * sec)
		client.send("\x32\x06\x00\x01t\x00\x02a")
		time.Sleep(delay + 2*burst)
		server.send("\x40\x02\x00\x01\x40\x02\x00\x02")
		time.Sleep(delay + 2*burst)
		client.send("\x32\x06\x00\x01t\x00\x03b")
		if got := l.site.Health().Impatience; got.Resent != 1 {
			t.Errorf("the impatience is %+v, want one message resent", got)
		}
	})
}

func TestImpatienceEnds(t *testing.T) {
	shorter := hold.NewPolicy(hold.Settings{Window: 10 * sec, ConfirmWindow: sec, Burst: burst}, builtin.Registry())
	for name, event := range map[string]func(*link){
		"time":           func(*link) { time.Sleep(impatienceTime) },
		"hub's crash":    func(l *link) { l.down(); l.hub.Reset(); l.up() },
		"shorter window": func(l *link) { l.site.proxy.options.Store(&Options{Policy: shorter, Heartbeat: time.Minute}) },
	} {
		bubble(t, func(t *testing.T, l *link) {
			client, _ := l.connect(connect)
			client.send(publish1)
			client.Reset()
			before := l.site.Health().Impatience
			event(l)
			if after := l.site.Health().Impatience; before.Abandoned != 1 || after.Abandoned != 0 {
				t.Errorf("%s: %+v, then %+v", name, before, after)
			}
		})
	}
}

func TestBothEndsRecordAFailedAttempt(t *testing.T) {
	for cause, want := range map[error]observe.Result{
		system.ECONNREFUSED: observe.Refused, system.EHOSTUNREACH: observe.Unreachable, context.DeadlineExceeded: observe.Silent,
	} {
		bubble(t, func(t *testing.T, l *link) {
			l.hub.dialsSlowly = true
			l.open()
			(<-l.hub.accepted).fail(cause)
			time.Sleep(sec)
			for _, g := range []*gateway{l.site, l.hub} {
				if got := g.cfg.Attempts.Recent(l.now()); len(got) != 1 || got[0].Result != want || got[0].Server != broker {
					t.Errorf("%v: the attempts are %+v, want one for the broker with the result %v", cause, got, want)
				}
			}
		})
	}
}

func TestUnansweredConnectCountsUnlessTheClientLeavesEarly(t *testing.T) {
	for wait, want := range map[time.Duration]observe.Result{sec: observe.Unknown, 3 * sec: observe.Silent} {
		bubble(t, func(t *testing.T, l *link) {
			l.hub.dialsSlowly = true
			client := l.open()
			client.send(connect)
			time.Sleep(wait)
			client.Reset()
			time.Sleep(time.Minute)
			if got := l.site.cfg.Attempts.Recent(l.now()); got[0].Result != want {
				t.Errorf("after %v: %+v", wait, got)
			}
		})
	}
}

func TestSiteRecordsAnUnansweredLogin(t *testing.T) {
	for name, test := range map[string]struct {
		first string
		end   func(client, server *host)
		want  observe.Result
	}{
		"reset":            {connect, func(_, s *host) { s.Reset() }, observe.HungUp},
		"close":            {connect, func(_, s *host) { _ = s.CloseWrite() }, observe.HungUp},
		"reply and close":  {connect, func(_, s *host) { s.send(connack); _ = s.CloseWrite() }, observe.Connected},
		"client has left":  {connect, func(c, s *host) { _ = c.CloseWrite(); _ = s.CloseWrite() }, observe.Connected},
		"one-way protocol": {"a log line\n", func(_, s *host) { s.Reset() }, observe.Connected},
	} {
		bubble(t, func(t *testing.T, l *link) {
			client := l.open()
			client.send(test.first)
			server := l.newHost(<-l.hub.accepted, true)
			server.want(test.first, nil)
			test.end(client, server)
			time.Sleep(time.Minute)
			if got := l.site.cfg.Attempts.Recent(l.now()); len(got) != 1 || got[0].Result != test.want {
				t.Errorf("%s: the attempts are %+v, want one with the result %v", name, got, test.want)
			}
		})
	}
}
