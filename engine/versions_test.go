package engine

import (
	"strings"
	"testing"
	"time"

	"sheaf/engine/wire"
	"sheaf/internal/testbed/bubble"
	"sheaf/internal/testbed/logtest"
)

// A site without a common version keeps trying, at little cost, and both ends keep saying which one to upgrade.
func TestRefusedSiteCostsLittle(t *testing.T) {
	if !bubble.Virtual {
		t.Skip("needs virtual time: make test")
	}
	const bytesPerDay, period = 3e6, 6 * time.Hour
	for _, transport := range []string{"quic", "tls"} {
		runInMemory(t, transport, func(t *memoryTest) {
			texts, _ := userspaceTexts(t, echoServer(t), transport)
			start := func(text string, version uint8) *site {
				return startWith(t, "profile = 'metered'\n"+text, new(logtest.Buffer).Logger(), func(g *Gateway) {
					for _, p := range g.path.peers.All() {
						for _, l := range p.Lanes {
							l.Hello = helloOf(version, version)
						}
					}
				})
			}
			hub := start(texts[1], wire.Version)
			old := start(texts[0], wire.Version-1)

			time.Sleep(period)
			link := old.g.Status().Link
			if got := float64(link.Sent+link.Received) * float64(24*time.Hour/period); got > bytesPerDay {
				t.Errorf("the site pays %.1f MB a day, want at most %.0f", got/1e6, bytesPerDay/1e6)
			}
			for end, want := range map[*site]string{hub: "upgrade the peer", old: "upgrade this gateway"} {
				if got := end.g.Status().Peers[0].Error; !strings.HasSuffix(got, want) {
					t.Errorf("the error is %q, want %q", got, want)
				}
			}

			old.stop()
			waitUp(t, start(texts[0], wire.Version), hub)
		})
	}
}
