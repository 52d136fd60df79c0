package pathrace

import (
	"context"
	"net/netip"
	"time"

	"sheaf/internal/base/lifecycle"
	"sheaf/netstack"
)

// A gateway is a world as its server's [Tunnel], [Splicer], [Stepper] and [Gate].
type gateway struct{ w *world }

func (g gateway) Dial(ctx context.Context, client, _ netip.AddrPort, isOptimistic bool) (Leg, error) {
	return g.w.openTunnel(ctx, client, isOptimistic)
}

func (g gateway) UploadPause(netip.Addr, netip.AddrPort) (time.Duration, bool) {
	g.w.mu.Lock()
	defer g.w.mu.Unlock()
	now := g.w.clock()
	return max(0, now-g.w.uploadStop), now < g.w.uploadEnd
}

func (g gateway) Access(client netip.AddrPort) Access {
	g.w.mu.Lock()
	defer g.w.mu.Unlock()
	return g.w.access[client.Addr().As4()[3]]
}

func (g gateway) Splice(a, b netstack.Stream) {
	g.w.mu.Lock()
	g.w.lastRelay = [2]netstack.Stream{a, b}
	g.w.mu.Unlock()
	splice(a, b)
}

func (g gateway) SearchHub()                               {}
func (g gateway) DiscardUnsent(netip.Addr, netip.AddrPort) { g.w.note("discard") }
func (g gateway) Link() Link                               { return g.w.currentLink() }
func (g gateway) OnAccept(netip.AddrPort)                  {}
func (g gateway) Wake()                                    { g.w.wake() }

// A directPath is a world as its server's [Dialer].
type directPath struct{ w *world }

func (d directPath) Dial(ctx context.Context, _, _ netip.AddrPort) (Leg, error) {
	d.w.mu.Lock()
	detour := d.w.detour
	d.w.mu.Unlock()
	if detour > 0 && !lifecycle.Sleep(ctx, detour) {
		return nil, ctx.Err()
	}
	return d.w.open(ctx, "D", &d.w.direct)
}
