package transfer

import (
	"testing"
	"testing/synctest"
	"time"

	"sheaf/internal/testbed/netem"
	"sheaf/tunnel/internal/congestion"
)

// A slowPath has the window and the pace that heavy loss and one late receipt leave behind.
type slowPath struct{ *end }

func (s slowPath) Estimates() (congestion.Path, int) {
	p, quicWindow := s.end.Estimates()
	p.Window, p.Pace = 200, 250
	return p, quicWindow
}

// The pace leaves five seconds between full chunks, in which a lane would take its peer for stalled.
func TestBothEndsKnowOfAChunkThatIsHeldBack(t *testing.T) {
	for _, tc := range []struct {
		name         string
		delay, quiet time.Duration
		first        int // first is the size of the chunk that arrives before the wait.
	}{
		{"after a full chunk", 50 * ms, 2 * quietTime, maxChunk},
		{"after a small chunk", 50 * ms, quietTime, largeChunk},
		{"on a long path", 250 * ms, quietTrips * 500 * ms, largeChunk},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				link := netem.Link{Delay: tc.delay}
				a, b := newPair(t, link, link, 1)
				a.writer.cfg.Path = slowPath{a}
				want := noise(tc.first + 2*maxChunk + 10)
				wait := b.expect(t, want)
				write := func(p []byte) {
					if _, err := a.Write(p); err != nil {
						t.Error(err)
					}
				}
				write(want[:tc.first])
				go write(want[tc.first : len(want)-10])

				time.Sleep(2*tc.delay + tc.quiet - ms)
				if a.Repairing() || b.Repairing() {
					t.Error("the notice was early")
				}
				time.Sleep(tc.delay + 2*ms)
				if !a.Repairing() || !b.Repairing() {
					t.Errorf("the writer knows of the wait: %v, and the reader: %v", a.Repairing(), b.Repairing())
				}

				time.Sleep(time.Minute)
				write(want[len(want)-10:]) // This record does not continue from the notice.
				wait()
				if a.Repairing() || b.Repairing() {
					t.Error("the wait has outlasted the transfer")
				}
				a.locked(func() {
					if a.streamed > 10+2*(1+3+1) {
						t.Errorf("%d bytes used the stream, which is more than one notice and the last write", a.streamed)
					}
				})
			})
		})
	}
}
