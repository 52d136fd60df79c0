package brokercheck

import (
	"net"
	"sync"
	"time"
)

const (
	// replyWait is how long a server gets to react where silence is the healthy outcome.
	replyWait = time.Second
	// replySteps is the number of timers into which replyWait is divided.
	replySteps = 20
)

// limitReply makes the I/O on c time out after replyWait, unless stop is called first.
// The argument after is [time.After].
//
// A read that starts after its deadline fails even if the reply has arrived. With one fixed deadline,
// an overloaded host would therefore take a refusal for silence. Each step starts only when this process has run
// again, so a stall uses up one step.
func limitReply(c net.Conn, after func(time.Duration) <-chan time.Time) (stop func()) {
	c.SetDeadline(time.Time{})
	stopped := make(chan struct{})
	var waiting sync.WaitGroup
	waiting.Go(func() {
		for range replySteps {
			select {
			case <-after(replyWait / replySteps):
			case <-stopped:
				return
			}
		}
		c.SetDeadline(time.Now())
	})
	return func() {
		close(stopped)
		waiting.Wait()
	}
}
