package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"

	"sheaf/internal/testbed/mqttclient"
)

// A reachingWay is a broker and the address from which a client connects to it.
type reachingWay struct {
	Broker netip.AddrPort
	From   netip.Addr
}

// firstAnswer starts a new client on the path w every 100 ms, and returns the time until the broker answers
// one of them.
func (l *lab) firstAnswer(w reachingWay) time.Duration {
	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, cancel := context.WithTimeout(l.t.Context(), hangGuard)
	defer cancel()
	begin := time.Now()
	for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; {
		clients.Go(func() {
			c, err := l.clients().lan.dial(w.From)(ctx, "tcp", w.Broker.String())
			if err != nil {
				return
			}
			context.AfterFunc(ctx, func() { c.Close() })
			if _, err := c.Write(mqttclient.ConnectPacket("", true, time.Minute)); err == nil && mqttclient.Expect[*packets.ConnackPacket](c) == nil {
				cancel()
			}
		})
		select {
		case <-tick:
		case <-ctx.Done():
		}
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		l.t.Errorf("no client at %v got an answer", w.From)
	}
	return time.Since(begin)
}

// besides routes plainHost to the broker's site without the tunnel. It returns the tunnelled path and the
// direct path to the broker.
func (l *lab) besides() []reachingWay {
	l.bypass.Do(func() {
		l.clients().gw.ip(fmt.Sprintf("route add default via %s table 100", l.broker().wan4), fmt.Sprintf("rule add from %s table 100", plainHost))
		l.broker().gw.ip(fmt.Sprintf("route add %s via %s", plainHost, l.clients().wan4))
	})
	return []reachingWay{{l.brokerAddress(), l.clients().host4}, {l.brokerAddress(), plainHost}}
}

// New clients are served after an outage of half a minute, during which hosts kept sending.
func TestLinkReturns(t *testing.T) {
	sideBySide(t)
	l := newMishapLab(t, 2)
	ways := l.besides()
	pings := launch(t, "ping", l.clients().lan.command("ping", "-q", "-i", "0.2", l.broker().host4.String()))
	l.blackout(32 * time.Second)
	pings.end(syscall.SIGINT)
	plain := make(chan time.Duration)
	go func() { plain <- l.firstAnswer(ways[1]) }()
	observeTime(t, "first answer", l.firstAnswer(ways[0]), <-plain)
	l.wantSameConnection()
}

// dropUDP adds or removes a firewall rule that drops UDP from the WAN.
func (s *site) dropUDP(yes bool) {
	if !yes {
		s.gw.run("nft", "delete table inet noudp")
		return
	}
	s.gw.run("nft", `add table inet noudp;
		add chain inet noudp in { type filter hook prerouting priority -300; };
		add rule inet noudp in iifname "wan0" meta l4proto udp drop`)
}

// When UDP is blocked during a connection, the tunnel falls back to TLS, even if only the broker's side is
// sending. It returns to QUIC once UDP passes again.
func TestUDPBlocked(t *testing.T) {
	concurrently(t)
	for _, from := range []string{"broker", "clients"} {
		t.Run("the "+from+"' side sends", func(t *testing.T) {
			sideBySide(t)
			l := newLab(t, 2)
			l.broker().mosquitto()
			gateways := l.configure(tunnelOptions{offload: true})
			carried := func(carrier string) time.Duration {
				begin := time.Now()
				eventually(t, 2*hangGuard, func() string {
					for _, g := range gateways {
						p := g.mustStatus().Peers[0]
						for _, lane := range p.Lanes {
							if p.Carrier != carrier || !lane.Up {
								return fmt.Sprintf("%s: carrier %q, lane %s up: %v", g.name, p.Carrier, lane.Class, lane.Up)
							}
						}
					}
					return ""
				})
				return time.Since(begin)
			}
			for _, g := range slices.Backward(gateways) {
				g.start()
			}
			l.waitUp(gateways...)
			carried("quic")
			f := fanout{subscribers: 20, rate: 5, length: 12 * time.Second, far: from == "clients"}
			var tls, quic time.Duration
			m := l.fanOutWith(f, func() {
				for _, s := range l.sites {
					s.dropUDP(true)
				}
				tls = carried("tls")
				for _, s := range l.sites {
					s.dropUDP(false)
				}
				quic = carried("quic")
			})
			m.report(t, "UDP blocked")
			m.wantComplete(t, f.subscribers)
			observeTime(t, "fallback to TLS", tls, 0)
			observeTime(t, "return to QUIC", quic, 0)
		})
	}
}

// New clients are served after either gateway was killed or stopped, and started again.
func TestCleanRestart(t *testing.T) {
	sideBySide(t)
	l := newMishapLab(t, 2)
	for _, g := range l.gateways {
		for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
			time.Sleep(2 * time.Second) // Let the connection reach its steady state.
			restart(signal, downtime, g)
			took := l.firstAnswer(reachingWay{l.brokerAddress(), l.clients().host4})
			observeTime(t, fmt.Sprintf("first answer after %s was %v", g.site.gw.name, signal), took, 0)
		}
	}
}
