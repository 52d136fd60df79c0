//go:build !slim

package netstack

import "time"

// A backoff spaces a Forwarder's attempts by pauses that double from firstProbe to lastProbe. The zero value is ready
// to use.
type backoff struct{ pause time.Duration }

// next returns the next pause.
func (b *backoff) next() time.Duration {
	b.pause = min(max(2*b.pause, firstProbe), lastProbe)
	return b.pause
}

func (b *backoff) reset() { b.pause = 0 }
