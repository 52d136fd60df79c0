package bridge

import (
	"bytes"
	"sync/atomic"
	"time"

	"sheaf/internal/base/mqttpacket"
)

const (
	// longestQueue exceeds the number of messages that sheaf bridge lets mosquitto queue.
	longestQueue = 1 << 17
	// A batch of prompts is small, because each one that is not needed puts further messages in flight.
	promptBatch    = 25
	promptInterval = 10 * time.Millisecond
)

// A prompter keeps the bridge of mosquitto 2.0 from stalling on expired messages. That release takes messages from
// its queue only when it gets an acknowledgement. If all the messages that it takes have expired, it sends nothing,
// and so gets no further acknowledgement. While nothing is in flight, the prompter therefore sends mosquitto a PUBCOMP,
// called a prompt. PUBCOMP belongs to QoS 2, so it cannot release one of the bridge's messages at QoS 1,
// even if the packet identifiers match. Prompts never cross the link.
//
// If mosquitto 2.0.12 or earlier gets a prompt while its flight is full, its next message overtakes the queue. A ping
// therefore precedes each batch, and its answer shows that no message is still on its way to the relay.
type prompter struct {
	// owed is the number of prompts that may still be needed to reach the end of the queue.
	owed atomic.Int32
	// lastID is the packet identifier that the central broker has answered last.
	lastID atomic.Uint32
	wake   chan struct{}
	// pongs gets a value for each PINGRESP, which is true if no packet has followed that PINGRESP.
	pongs chan bool
}

func newPrompter(window int) *prompter {
	p := &prompter{wake: make(chan struct{}, 1), pongs: make(chan bool, 1)}
	p.lastID.Store(0xffff)
	p.owe(longestQueue / int32(min(window, siteInflight)))
	return p
}

// owe adds n to the prompts that may be needed, and wakes the prompter. It does nothing if p is nil.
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

// noteAnswer records that a message has been answered. It does nothing if p is nil.
func (p *prompter) noteAnswer(id uint16) {
	if p != nil {
		p.lastID.Store(uint32(id))
		p.owe(0)
	}
}

// notePong records a PINGRESP of the site's broker. It does nothing if p is nil.
func (p *prompter) notePong(isLast bool) {
	if p == nil {
		return
	}
	select {
	case p.pongs <- isLast:
	default:
	}
}

// run sends prompts to the site's broker until ended is closed.
func (p *prompter) run(ended <-chan struct{}, site *side, isIdle func() bool) {
	for {
		select {
		case <-time.After(promptInterval):
		case <-ended:
			return
		}
		wake := p.wake
		if p.owed.Load() > 0 && isIdle() {
			site.send(mqttpacket.Append(nil, mqttpacket.PINGREQ, 0))
			wake = nil
		}
		select {
		case isLast := <-p.pongs:
			if isLast && isIdle() {
				p.prompt(site)
			}
		case <-wake:
		case <-ended:
			return
		}
	}
}

func (p *prompter) prompt(site *side) {
	n := min(p.owed.Load(), promptBatch)
	id := p.lastID.Load()
	p.owed.Add(-n)
	site.send(bytes.Repeat(mqttpacket.Append(nil, mqttpacket.PUBCOMP, 0, byte(id>>8), byte(id)), int(n)))
}
