package compat

import (
	"crypto/rand"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
)

// checkTransfers sends large messages in both directions, and requires each build to send chunks
// and receipts that the other understands.
func checkTransfers(t *testing.T, old, next *build) []string {
	large := make([]byte, 1<<20)
	rand.Read(large)
	var breaks report
	for _, m := range mixes(old, next) {
		p := newPair(t, old, next, "quic")
		r := newRelay(t, netip.MustParseAddrPort(p.listen))
		p.edit(t, "site", p.listen, r.conn.LocalAddr().String())
		hub := p.start(t, m.hub, "hub")
		site, err := p.connect(t, m.site)
		breaks.add(m.name, err)
		breaks.add(m.name+": a large message", publish(p.entry, large))
		for sender, d := range map[string]*direction{"hub": &r.fromHub, "site": &r.fromSite} {
			// A sender whose chunks are not acknowledged falls back to the stream.
			if bytes := d.chunkBytes.Load(); bytes < int64(len(large))/2 {
				breaks.add(m.name+": chunks from the "+sender, fmt.Errorf("they had only %d bytes", bytes))
			}
		}
		site.stop()
		hub.stop()
	}
	return breaks
}

// A relay passes UDP packets between a hub and one site. It drops some chunks, so that the
// gateways must repair them.
type relay struct {
	conn              *net.UDPConn
	fromHub, fromSite direction
}

// A direction counts the chunks of one sender.
type direction struct{ chunks, chunkBytes atomic.Int64 }

func newRelay(t *testing.T, hub netip.AddrPort) *relay {
	conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	r := &relay{conn: conn}
	go r.run(hub)
	return r
}

func (r *relay) run(hub netip.AddrPort) {
	var site netip.AddrPort
	for packet := make([]byte, 1<<16); ; {
		n, from, err := r.conn.ReadFromUDPAddrPort(packet)
		if err != nil {
			return
		}
		d, to := &r.fromHub, site
		if from != hub {
			d, to, site = &r.fromSite, hub, from
		}
		if d.passes(packet[:n]) {
			r.conn.WriteToUDPAddrPort(packet[:n], to)
		}
	}
}

// passes counts a packet, and reports false for every hundredth chunk.
func (d *direction) passes(packet []byte) bool {
	const typeChunk = 0x28 // The lane's class is added to this (SPEC.md 18.2).
	if len(packet) == 0 || packet[0]&^1 != typeChunk {
		return true
	}
	d.chunkBytes.Add(int64(len(packet)))
	return d.chunks.Add(1)%100 != 0
}
