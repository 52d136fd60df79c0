package bridge

import (
	"bytes"
	"context"
	"sync/atomic"
	"time"

	"sheaf/internal/base/mqttpacket"
)

const (
	// longestQueue is more than the recipe's limit on messages.
	longestQueue = 1 << 17
	// siteInflight is how many messages mosquitto takes from its queue at once, unless the central broker permits fewer.
	siteInflight = 20
	// A batch of prompts is small, because each one that is not needed puts further messages in flight.
	promptBatch    = 25
	promptInterval = 10 * time.Millisecond
)

// A prompter gets the bridge of mosquitto 2.0 past expired messages. That release takes messages from its queue only
// when it gets an acknowledgement. If all that it takes have expired, it sends nothing, and so gets none. While nothing is in
// flight, the prompter therefore sends it a PUBCOMP. That belongs to QoS 2, so it cannot release one of the bridge's
// messages at QoS 1, even if that has the same identifier. The link never sees it.
type prompter struct {
	// owed is the number of prompts that may still be needed to reach the end of the queue.
	owed atomic.Int32
	// lastID is the packet identifier that the central broker has answered last.
	lastID atomic.Uint32
	wake   chan struct{}
}

func newPrompter(window int) *prompter {
	p := &prompter{wake: make(chan struct{}, 1)}
	p.lastID.Store(0xffff)
	p.owe(longestQueue / int32(min(window, siteInflight)))
	return p
}

// owe adds prompts, and looks whether they are due. It does nothing if p is nil.
func (p *prompter) owe(n int32) {
	if p == nil {
		return
	}
	if p.owed.Add(n) > longestQueue {
		p.owed.Store(longestQueue)
	}
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// run sends prompts to the site's broker until ctx ends.
func (p *prompter) run(ctx context.Context, site *side, isIdle func() bool) error {
	for {
		select {
		case <-time.After(promptInterval):
		case <-ctx.Done():
			return nil
		}
		if n := min(p.owed.Load(), promptBatch); n > 0 && isIdle() {
			id := p.lastID.Load()
			p.owed.Add(-n)
			if err := site.send(bytes.Repeat(mqttpacket.Append(nil, mqttpacket.PUBCOMP, 0, byte(id>>8), byte(id)), int(n))); err != nil {
				return err
			}
			continue
		}
		select {
		case <-p.wake:
		case <-ctx.Done():
			return nil
		}
	}
}
