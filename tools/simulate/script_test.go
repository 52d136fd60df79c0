//go:build linux

package simulate

import (
	"context"
	"io"
	"math/rand/v2"
	"net/netip"
	"time"

	"sheaf/internal/testbed/sites"
	"sheaf/tunnel"
)

// This file has the steps from which the scripts of plans are made.

// scripted returns a plan with the default configuration and no traffic on the given link.
func scripted(seed uint64, link sites.Link) *plan {
	return &plan{seed: seed, link: link, carriers: []string{"quic", "tls"}, broker: 1, linuxHosts: true}
}

// await polls until done reports true and returns the time that took, to within 10 ms or 0.2 %.
// If that exceeds limit it records a finding.
func (w *world) await(what string, limit time.Duration, done func() bool) time.Duration {
	begin := w.now()
	for !done() {
		if w.now()-begin > limit {
			w.find(timedOut, "waited %v for %s", limit, what)
			break
		}
		time.Sleep(max(10*ms, (w.now()-begin)/500))
	}
	return w.now() - begin
}

// awaitConnection waits until both gateways are up over their preferred transport.
func (w *world) awaitConnection() time.Duration {
	return w.await("a connection", 3*recoveryLimit, w.settled)
}

// bytesDuring waits for d and returns the IP bytes that were sent meanwhile.
func (w *world) bytesDuring(d time.Duration) float64 {
	before := read(w, &w.offered)
	time.Sleep(d)
	return float64(read(w, &w.offered) - before)
}

// megabytesPerDay waits for d and returns the rate at which bytes were sent meanwhile.
func (w *world) megabytesPerDay(d time.Duration) float64 {
	return w.bytesDuring(d) / 1e6 * 24 / d.Hours()
}

// sendProbe makes a host send a small UDP packet to the other site.
func (s *site) sendProbe() {
	s.w.locked(func() { s.toGatewayLocked(probe(s, int(tunnel.ClassMessages))) })
}

// sendProbes sends a probe now and after each interval, until stop is called.
func (s *site) sendProbes(interval time.Duration) (stop func()) {
	ctx, stop := context.WithCancel(s.w.ctx)
	s.sendProbe()
	go func() {
		for sleep(ctx, interval) {
			s.sendProbe()
		}
	}()
	return stop
}

// awaitDelivery returns the time until the next packet from the site leaves the other gateway.
func (s *site) awaitDelivery() time.Duration {
	before := read(s.w, &s.packetLog.delivered)
	return s.w.await("a packet from the "+s.name, 2*time.Hour, func() bool { return read(s.w, &s.packetLog.delivered) > before })
}

// crossing sends probes from a site and returns the time until one is delivered.
func (w *world) crossing(site int) time.Duration {
	defer w.sites[site].sendProbes(250 * ms)()
	return w.sites[site].awaitDelivery()
}

// strike begins a fault now.
func (w *world) strike(kind string, site int, length time.Duration) {
	w.schedule(fault{kindNamed(kind), w.now(), length, site, 1})
	time.Sleep(ms)
}

// setLink changes the link. Packets that are already on it keep their arrival times.
func (w *world) setLink(link sites.Link) {
	w.note("LINK %v", link)
	w.locked(func() { w.link = link })
}

// download sends random bytes from the hub's hosts to the site's for d. It returns how many arrived.
func (w *world) download(d time.Duration) int {
	const port = 8080
	ctx, cancel := context.WithTimeout(w.ctx, d)
	defer cancel()
	closeAtEnd := func(c io.Closer) { context.AfterFunc(ctx, func() { c.Close() }) }
	listener := w.sites[1].hosts.listen(port, closeAtEnd)
	defer listener.Close()
	go func() {
		if c, err := listener.AcceptTCP(); err == nil {
			io.Copy(c, rand.NewChaCha8([32]byte{}))
		}
	}()
	c, err := w.sites[0].hosts.dial(ctx, netip.AddrPortFrom(hostAddr(1, false), port), 0)
	var n int64
	if err == nil {
		closeAtEnd(c)
		n, err = io.Copy(io.Discard, c)
	}
	if deadline, _ := ctx.Deadline(); time.Now().Before(deadline) {
		w.find(broken, "download: %v", err)
	}
	return int(n)
}
