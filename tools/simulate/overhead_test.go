//go:build linux

package simulate

import (
	"errors"
	"io"
	"log/slog"
	"math"
	"testing"
	"time"

	"sheaf/tunnel"
)

// TestQUICOverhead checks [tunnel.Carrier.Overhead] against the bytes on the link, for small
// frames whose answers carry the acknowledgements. It runs two tunnels without gateways.
func TestQUICOverhead(t *testing.T) {
	const frame, rounds, period = 50, 100, 50 * ms
	s := newSimulator(t)
	for _, answerDelay := range []time.Duration{ms, 5 * ms} {
		p := scripted(0, newLink(40*ms, 100e6))
		p.plain = true
		p.script = func(w *world) {
			site, hub := w.sites[0].newTunnel(), w.sites[1].newTunnel()
			defer site.Close()
			defer hub.Close()
			go func() {
				lane, err := hub.Peer("site").Lane(w.ctx, tunnel.ClassMessages)
				for b := make([]byte, frame); err == nil; {
					if _, err = io.ReadFull(lane, b); err == nil {
						time.Sleep(answerDelay)
						_, err = lane.Write(b)
					}
				}
			}()
			lane, err := site.Peer("hub").Lane(w.ctx, tunnel.ClassMessages)
			must(err)
			measure := func() float64 {
				before, b := read(w, &w.offered), make([]byte, frame)
				for range rounds {
					next := time.After(period)
					_, writeErr := lane.Write(b)
					_, readErr := io.ReadFull(lane, b)
					must(errors.Join(writeErr, readErr))
					<-next
				}
				return float64(read(w, &w.offered)-before)/(2*rounds) - frame
			}
			measure() // The first rounds include the end of the handshake.
			atMost(t, "error in bytes per frame", math.Abs(measure()-float64(tunnel.QUIC.Overhead())), 2)
		}
		s.check(t, p)
	}
}

// newTunnel starts a tunnel with the keys and addresses that the site's gateway would have.
func (s *site) newTunnel() *tunnel.Tunnel {
	c := s.config()
	key, err := tunnel.LoadKey(c.Key)
	must(err)
	fingerprint, err := tunnel.ParseFingerprint(c.Peers[0].Fingerprint[0])
	must(err)
	peer := tunnel.PeerConfig{Name: c.Peers[0].Name, Endpoint: c.Peers[0].Endpoint, Fingerprints: []tunnel.Fingerprint{fingerprint}}
	p := &process{site: s}
	t, err := tunnel.New(tunnel.Config{Key: key, Listen: c.Listen, Network: p, Logger: slog.New(p), Peers: []tunnel.PeerConfig{peer}})
	must(err)
	return t
}
