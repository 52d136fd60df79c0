package lane

import (
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/tunnel"
)

func TestHandshakesOutlastAShortGap(t *testing.T) {
	const stall = 2 * time.Second
	end := func(l *Lane, why tunnel.Reason) {
		l.health.Begin(0, 0)
		l.health.End(0, &tunnel.ResetError{Reason: why, Remote: true})
	}
	fallSilent := func(l *Lane) {
		l.health.Begin(0, 0)
		l.health.SetSilent(0, true)
	}
	for name, test := range map[string]struct {
		fail  func(*Lane)
		grace time.Duration
	}{
		"not connected yet": {func(*Lane) {}, connectGrace},
		"silent":            {fallSilent, connectGrace},
		"connection lost":   {func(l *Lane) { end(l, tunnel.ReasonLost) }, connectGrace},
		"peer stopped":      {func(l *Lane) { end(l, tunnel.ReasonShutdown) }, stall},
		"silent after a restart": {func(l *Lane) {
			end(l, tunnel.ReasonShutdown)
			fallSilent(l)
		}, connectGrace},
	} {
		l := new(Lane)
		l.Stall = stall
		test.fail(l)
		for _, flags := range []header.TCPFlags{header.TCPFlagSyn, header.TCPFlagSyn | header.TCPFlagAck} {
			h := headerOf(tcpSegment(1, ""))
			header.TCP(h.Payload()).SetFlags(uint8(flags))
			for now, refused := range map[time.Duration]bool{test.grace: false, test.grace + 1: true} {
				if enqueue, unreachable := l.Admit(now, h); enqueue == refused || unreachable != refused {
					t.Errorf("%s, flags %v after %v: enqueue %v, unreachable %v", name, flags, now, enqueue, unreachable)
				}
			}
		}
	}
}
