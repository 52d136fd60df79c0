package keyless

import (
	"bytes"
	"crypto/tls"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/tlsterm/keyless/keylesstest"
)

// A reorderingConn lists a ClientHello's curves from the largest to the smallest, as mbedTLS 2 does. crypto/tls has a
// fixed order. The handshake fails at its end, after the server has chosen.
type reorderingConn struct{ *deviceConn }

func (c reorderingConn) Write(b []byte) (int, error) {
	return c.deviceConn.Write(bytes.Replace(b, []byte("\x00\x17\x00\x18\x00\x19"), []byte("\x00\x19\x00\x18\x00\x17"), 1))
}

func TestDeviceGetsACheapCurve(t *testing.T) {
	r := newRig(t)
	c, hub := r.connect()
	defer c.Close()
	go r.approve(hub)
	raw := reorderingConn{&deviceConn{site: c}}
	cfg := &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12, CurvePreferences: []tls.CurveID{tls.CurveP256, tls.CurveP384, tls.CurveP521}}
	_ = tls.Client(raw, cfg).Handshake()
	const namedCurveP256 = "\x03\x00\x17\x41\x04" // RFC 8422 section 5.4.
	if !bytes.Contains(raw.received, []byte(namedCurveP256)) {
		t.Error("the ServerKeyExchange does not use P-256")
	}
}

func TestHandshakesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.turns = make(chan struct{}, 1)
		r.turns <- struct{}{}
		var conns [3]*Conn
		var hubs [3]*keylesstest.End
		for i := range conns {
			conns[i], hubs[i] = r.connect()
			go func() { _ = conns[i].Send(clientHello()) }()
			synctest.Wait()
		}
		want := func(when string, isComputing bool, questions [3]int) {
			t.Helper()
			synctest.Wait()
			for i, c := range conns {
				if _, n := hubs[i].Received(); c.IsComputing() != isComputing || n != questions[i] {
					t.Errorf("%s, handshake %d is computing: %v, and has asked %d times", when, i, c.IsComputing(), n)
				}
			}
		}
		want("while the CPU is taken", true, [3]int{})
		conns[1].Reset()
		<-r.turns
		want("while the hub is asked", false, [3]int{1, 0, 1})
		for _, c := range conns {
			c.Reset()
			synctest.Wait()
			c.Close()
		}
	})
}

func TestHandshakeThatGetsNoTurnIsLeftToTheHub(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.turns = make(chan struct{}, 1)
		r.turns <- struct{}{}
		conn, hub := r.connect()
		defer conn.Close()
		hello, began := clientHello(), time.Now()
		err := conn.Send(hello)
		got, questions := hub.Received()
		if waited := time.Since(began); err != nil || waited != maxQueueTime || got != string(hello) || questions != 0 || conn.IsComputing() || len(r.turns) != 1 {
			t.Errorf("after %v, the hub has %d bytes and %d questions: %v", waited, len(got), questions, err)
		}
	})
}

func TestOnlyASilentDevicesHandshakeIsReported(t *testing.T) {
	for name, c := range map[string]struct {
		silence time.Duration
		want    bool
	}{
		"below the delay": {reportDelay - time.Nanosecond, false},
		"at the delay":    {reportDelay, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			r.hasClientBegun.Store(true)
			device, raw, _ := r.establish()
			defer raw.site.Close()
			synctest.Sleep(c.silence)
			_, _ = device.Write([]byte("login"))
			time.Sleep(time.Minute)
			if got := raw.site.Stream.(*keylesstest.End).HasReported(); got != c.want {
				t.Errorf("%s: the handshake is reported: %v", name, got)
			}
		})
	}
}

func TestReportWaitsOnlyIfClientsSpeakFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		for i, c := range []struct{ isPrompt, serverSpeaks bool }{{true, false}, {false, true}, {true, false}, {true, false}} {
			device, raw, hub := r.establish()
			synctest.Wait()
			if got := raw.site.Stream.(*keylesstest.End).HasReported(); got != c.isPrompt {
				t.Errorf("handshake %d is reported at once: %v", i, got)
			}
			if c.serverSpeaks {
				_ = hub.Send([]byte("INFO"))
				_, _ = device.Read(make([]byte, 4))
			}
			_, _ = device.Write([]byte("login"))
			raw.site.Close()
		}
	})
}
