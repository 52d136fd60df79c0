package brokercheck

import (
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestLimitReply(t *testing.T) {
	const step, stall = replyWait / replySteps, time.Minute
	for name, c := range map[string]struct {
		// firstStep is how long the first timer takes, and replyAt is when the server sends.
		firstStep, replyAt time.Duration
		isStopped, isHeard bool
	}{
		"in time":               {firstStep: step, replyAt: replyWait - 1, isHeard: true},
		"late":                  {firstStep: step, replyAt: replyWait + 1},
		"in time after a stall": {firstStep: stall, replyAt: stall + replyWait - step - 1, isHeard: true},
		"late after a stall":    {firstStep: stall, replyAt: stall + replyWait - step + 1},
		"after stop":            {firstStep: step, replyAt: stall, isStopped: true, isHeard: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, server := net.Pipe()
				defer client.Close()
				reply := time.AfterFunc(c.replyAt, func() { server.Write([]byte{1}) })
				defer reply.Stop()
				delay := c.firstStep - step
				stop := limitReply(client, func(d time.Duration) <-chan time.Time {
					d, delay = d+delay, 0
					return time.After(d)
				})
				if c.isStopped {
					stop()
				} else {
					defer stop()
				}
				_, err := client.Read(make([]byte, 1))
				if c.isHeard && err != nil || !c.isHeard && !errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("the read has returned %v", err)
				}
			})
		})
	}
}
