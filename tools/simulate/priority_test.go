//go:build linux

package simulate

import (
	"io"
	"slices"
	"testing"
	"time"

	"sheaf/internal/testbed/sites"
	"sheaf/tunnel"
)

// uploadingSite connects a site to a hub over an uplink of 2 Mbit/s, and fills that with bulk data.
// It returns both ends of the messages lane.
func uploadingSite(t *testing.T) (site *tunnel.Tunnel, from, to *tunnel.Lane) {
	hubKey, err := tunnel.GenerateKey()
	must(err)
	siteKey, err := tunnel.GenerateKey()
	must(err)
	f := newFleet(t, sites.Link{Rate: 2e6, Queue: 28e3})
	hub, _ := f.start(t, fleetHub.Addr(), tunnel.Config{
		Key: hubKey, Listen: fleetHub.String(),
		Peers: []tunnel.PeerConfig{{Name: "site", Fingerprints: []tunnel.Fingerprint{siteKey.Fingerprint()}}},
	})
	site, _ = f.start(t, gatewayAddr(0), tunnel.Config{
		Key:   siteKey,
		Peers: []tunnel.PeerConfig{{Name: "hub", Fingerprints: []tunnel.Fingerprint{hubKey.Fingerprint()}, Endpoint: fleetHub.String()}},
	})
	open := func(p *tunnel.Peer, class tunnel.Class) *tunnel.Lane {
		l, err := p.Lane(t.Context(), class)
		must(err)
		return l
	}
	from = open(site.Peer("hub"), tunnel.ClassMessages)
	to = open(hub.Peer("site"), tunnel.ClassMessages)
	go open(site.Peer("hub"), tunnel.ClassBulk).Write(make([]byte, 8<<20))
	go io.Copy(io.Discard, open(hub.Peer("site"), tunnel.ClassBulk))
	time.Sleep(sec)
	return site, from, to
}

// A message may wait for the link's queue of about 110 ms, and for a few packets more, but not for
// the bulk data that waits at the sender.
func TestBulkDoesNotDelayMessages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, from, to := uploadingSite(t)
		message, delays := make([]byte, 50), make([]time.Duration, 15)
		for i := range delays {
			began := time.Now()
			_, err := from.Write(message)
			must(err)
			_, err = io.ReadFull(to, message)
			must(err)
			delays[i] = time.Since(began)
			time.Sleep(30 * ms)
		}
		slices.Sort(delays)
		if median := delays[len(delays)/2]; median < 10*ms || median > 500*ms {
			missTarget(t, "the delays are %v, want about that of the link's queue", delays)
		}
	})
}

func TestBulkDoesNotDelayClose(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		site, _, _ := uploadingSite(t)
		began := time.Now()
		site.Close()
		if took := time.Since(began); took > 2*sec {
			missTarget(t, "Close took %v", took)
		}
	})
}
