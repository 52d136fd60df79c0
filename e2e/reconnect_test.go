//go:build linux

package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/mqttclient"
)

// firstAnswer starts a new client on the path w every 100 ms, and returns the time until the broker answers
// one of them.
func firstAnswer(l *lab.Lab, w lab.BrokerRoute) time.Duration {
	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, cancel := context.WithTimeout(l.T.Context(), lab.HangGuard)
	defer cancel()
	begin := time.Now()
	for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; {
		clients.Go(func() {
			c, err := l.Clients().LAN.Dial(w.From)(ctx, "tcp", w.Broker.String())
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
		l.T.Errorf("no client at %v got an answer", w.From)
	}
	return time.Since(begin)
}

// New clients are served after an outage of half a minute, during which hosts kept sending.
func TestLinkReturns(t *testing.T) {
	lab.Parallel(t)
	l := newFaultLab(t, 2)
	ways := l.AddBypass()
	pings := lab.Launch(t, "ping", l.Clients().LAN.Command("ping", "-q", "-i", "0.2", l.Broker().Host4.String()))
	l.Blackout(32 * time.Second)
	pings.Stop(syscall.SIGINT)
	plain := make(chan time.Duration)
	go func() { plain <- firstAnswer(l.Lab, ways[1]) }()
	lab.ObserveTime(t, "first answer", firstAnswer(l.Lab, ways[0]), <-plain)
	l.wantSameConnection()
}

// When UDP is blocked during a connection, the tunnel falls back to TLS, even if only the broker's side is
// sending. It returns to QUIC once UDP passes again.
func TestUDPBlocked(t *testing.T) {
	lab.ParallelUnlimited(t)
	for _, from := range []string{"broker", "clients"} {
		t.Run("the "+from+"' side sends", func(t *testing.T) {
			lab.Parallel(t)
			l := lab.New(t, 2)
			l.Broker().StartMosquitto()
			gateways := l.Configure(lab.TunnelOptions{Offload: true})
			carried := func(carrier string) time.Duration {
				begin := time.Now()
				lab.Eventually(t, 2*lab.HangGuard, func() string {
					for _, g := range gateways {
						p := g.MustStatus().Peers[0]
						for _, lane := range p.Lanes {
							if p.Carrier != carrier || !lane.Up {
								return fmt.Sprintf("%s: carrier %q, lane %s up: %v", g.Name, p.Carrier, lane.Class, lane.Up)
							}
						}
					}
					return ""
				})
				return time.Since(begin)
			}
			for _, g := range slices.Backward(gateways) {
				g.Start()
			}
			l.WaitUp(gateways...)
			carried("quic")
			f := lab.FanOut{Subscribers: 20, Rate: 5, Length: 12 * time.Second, PublisherAtSite: from == "clients"}
			var tls, quic time.Duration
			m := l.FanOutWith(f, func() {
				for _, s := range l.Sites {
					s.DropUDP(true)
				}
				tls = carried("tls")
				for _, s := range l.Sites {
					s.DropUDP(false)
				}
				quic = carried("quic")
			})
			m.Log(t, "UDP blocked")
			m.WantComplete(t, f.Subscribers)
			lab.ObserveTime(t, "fallback to TLS", tls, 0)
			lab.ObserveTime(t, "return to QUIC", quic, 0)
		})
	}
}

// New clients are served after either gateway was killed or stopped, and started again.
func TestCleanRestart(t *testing.T) {
	lab.Parallel(t)
	l := newFaultLab(t, 2)
	for _, g := range l.gateways {
		for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
			time.Sleep(2 * time.Second) // Let the connection reach its steady state.
			restart(signal, downtime, g)
			took := firstAnswer(l.Lab, lab.BrokerRoute{Broker: l.BrokerAddress(), From: l.Clients().Host4})
			lab.ObserveTime(t, fmt.Sprintf("first answer after %s was %v", g.Site.Router.Name, signal), took, 0)
		}
	}
}
