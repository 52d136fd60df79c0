package e2e

import (
	"testing"
	"time"
)

// Sparse traffic, which goes in thin datagrams, over links that lose, reorder and repeat
// packets, and over one that takes only QUIC's: the checker finds nothing.
func TestThinDatagrams(t *testing.T) {
	t.Parallel()
	const delay = 25 * time.Millisecond
	for name, link := range map[string]wire{
		"1 % lost":                      {Delay: delay, Loss: 0.01},
		"5 % lost, late and twice each": {Delay: delay, Loss: 0.05, Late: 0.05, Twice: 0.05},
		"all dropped":                   {Delay: delay, NoThin: true},
	} {
		t.Run(name, func(t *testing.T) {
			sideBySide(t)
			l := newLab(t, 2)
			l.broker().mosquitto()
			counts := l.countingRelay(link)
			l.tunnel(tunnelOptions{offload: true})
			c := l.check(traffic{protocol: "mqtt1"}, traffic{protocol: "mqtt2", subscribers: 1, every: time.Second, padding: 2000})
			defer c.close()
			time.Sleep(25 * time.Second)
			c.finish()
			switch thin := counts().Thin; {
			case thin < 4: // each end tries twice in this time, whatever happens
				t.Errorf("%d thin datagrams", thin)
			case link.NoThin && thin > 200:
				t.Errorf("%d thin datagrams in vain", thin)
			}
		})
	}
}
