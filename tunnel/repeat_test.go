package tunnel

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// writtenTo is a socket that hands on what is written.
type writtenTo struct {
	UDPConn
	packets chan string
}

func (w writtenTo) WriteMsgUDP(b, oob []byte, _ *net.UDPAddr) (int, int, error) {
	w.packets <- string(b) + string(oob)
	return len(b), len(oob), nil
}

func TestRepeat(t *testing.T) {
	for name, c := range map[string]struct {
		after               time.Duration
		first               byte
		size, count, copies int
	}{
		"off":         {0, 0x40, 50, 1, 0},
		"the largest": {time.Second, 0x40, maxRepeated, 1, 1},
		"too large":   {time.Second, 0x40, maxRepeated + 1, 1, 0},
		"a handshake": {time.Second, 0xc0, 50, 1, 0},
		"the most":    {time.Second, 0x40, 50, maxRepeats, maxRepeats},
		"too many":    {time.Second, 0x40, 50, maxRepeats + 1, maxRepeats},
	} {
		synctest.Test(t, func(t *testing.T) {
			out := writtenTo{packets: make(chan string, 2*c.count)}
			conn := repeating(out, c.after)
			for range 2 { // the room comes back
				b, oob := append([]byte{c.first}, make([]byte, c.size-1)...), []byte("control")
				want := string(b) + string(oob)
				for range c.count {
					conn.WriteMsgUDP(b, oob, nil)
				}
				clear(b)
				clear(oob)
				for _, n := range []int{c.count, c.copies} {
					time.Sleep(time.Second - 1)
					synctest.Wait()
					if len(out.packets) != n {
						t.Fatalf("%s: %d packets, not %d", name, len(out.packets), n)
					}
					for range n {
						if got := <-out.packets; got != want {
							t.Fatalf("%s: %q was sent", name, got)
						}
					}
				}
			}
		})
	}
}
