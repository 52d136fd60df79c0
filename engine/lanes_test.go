package engine

import (
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/lane"
	"sheaf/engine/lane/fairqueue"
	"sheaf/engine/status"
	"sheaf/engine/version"
	"sheaf/engine/wire"
	"sheaf/internal/testbed/logtest"
	"sheaf/parsers/builtin"
	"sheaf/tunnel"
)

func helloOf(from, to uint8) wire.Hello {
	return wire.Hello{Min: from, Max: to, Limits: wire.DefaultLimits}
}

// malformedFrame says that it is longer than any frame.
var malformedFrame = []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f}

// wrongDigest is the first frame of a lane, with the digest of other packets.
func wrongDigest(t *testing.T) []byte {
	t.Helper()
	frame := firstFrame(t, 1)
	frame[1]++ // the first byte of the digest
	return frame
}

// firstFrame is the first frame of a lane with so many packets of no protocol.
func firstFrame(t *testing.T, packets int) []byte {
	t.Helper()
	codec, err := aggregate.NewLane(aggregate.Config{Registry: builtin.Registry()})
	if err != nil {
		t.Fatal(err)
	}
	for range packets {
		if err := codec.Merger.Add(0, []byte{1, 2, 3}); err != nil {
			t.Fatal(err)
		}
	}
	return codec.Merger.Flush(nil, 0, aggregate.FlushEnd)
}

// frugal is what a program says that takes 8 packets a frame.
func frugal() wire.Hello {
	h := lane.NewHello([8]byte{}, false)
	h.Limits.Packets = 8
	return h
}

// pastLimits is a frame of more packets than who is frugal takes.
func pastLimits(t *testing.T) []byte { return firstFrame(t, 9) }

// Two gateways of which one is of another version: both say so, once, the peer is
// not up although it is connected, and all is well as soon as the other is
// upgraded.
func TestVersionsOfGateways(t *testing.T) {
	for _, carrier := range []string{"quic", "tls"} {
		for other, role := range []string{"caller", "called"} {
			runInMemory(t, carrier+", the "+role+" is older", func(t *memoryTest) {
				texts, _ := userspaceTexts(t, echoServer(t), carrier)
				var logs [2]logtest.Buffer
				var sites [2]*site
				var opened [2]atomic.Int32
				run := func(i int, hello wire.Hello) {
					text := strings.Replace(texts[i], "[[peer]]", "metrics = \""+t.network.Free()+"\"\n[[peer]]", 1)
					sites[i] = startWith(t, text, logs[i].Logger(), func(g *Gateway) {
						for _, p := range g.path.peers.All() {
							for _, l := range p.Lanes {
								l.Hello = hello
								open := l.Open
								l.Open = func(ctx context.Context) (lane.Stream, error) {
									s, err := open(ctx)
									if err == nil {
										opened[i].Add(1)
									}
									return s, err
								}
							}
						}
					})
				}
				for i := 1; i >= 0; i-- {
					version := uint8(8)
					if i == other {
						version = 7
					}
					run(i, helloOf(version, version))
				}
				peerStatus := func(i int) status.Peer { return sites[i].g.Status().Peers[0] }
				told := func(i int) bool { return logs[i].Count("level=WARN") > 0 }
				for deadline := time.Now().Add(hangGuard); !told(0) || !told(1); time.Sleep(20 * time.Millisecond) {
					if time.Now().After(deadline) {
						t.Fatalf("nothing is told\n%s\n%s", &logs[0], &logs[1])
					}
				}
				eventually(t, "both ends have tried again", func() bool {
					return opened[0].Load() > int32(tunnel.NumClasses) && opened[1].Load() > int32(tunnel.NumClasses)
				})
				for i := range sites {
					want, cause := "versions 8 to 8 here, 7 to 7 there", status.CauseNewer
					if i == other {
						want, cause = "versions 7 to 7 here, 8 to 8 there", status.CauseOlder
					}
					if logs[i].Count("level=WARN") != 1 || logs[i].Count(want) != 1 || logs[i].Count("digest") > 0 {
						t.Errorf("end %d logs\n%s", i, &logs[i])
					}
					s := peerStatus(i)
					if s.Up || !strings.Contains(s.Error, want) || s.Cause != cause {
						t.Errorf("end %d: %+v", i, s)
					}
					if out := scraped(t, sites[i]); strings.Count(out, "_up{") != 3 || strings.Count(out, "} 0\n") != 3 {
						t.Errorf("end %d: %s", i, out)
					}
				}
				sites[other].stop()
				run(other, helloOf(8, 8))
				waitUp(t, sites[0], sites[1])
				for i := range sites {
					if s := peerStatus(i); !s.Up || s.Cause != "" {
						t.Errorf("after the upgrade, end %d: %+v", i, s)
					}
					if out := scraped(t, sites[i]); strings.Count(out, "_up{") != 3 || strings.Count(out, "} 1\n") != 3 {
						t.Errorf("after the upgrade, end %d: %s", i, out)
					}
				}
				if logs[1-other].Count("compatible again") != 1 {
					t.Errorf("no word of the upgrade:\n%s", &logs[1-other])
				}
			})
		}
	}
}

// scraped returns the lines of the metrics that say what is up.
func scraped(t testing.TB, s *site) string {
	t.Helper()
	b := s.metrics(t)
	var up strings.Builder
	for line := range strings.Lines(b) {
		if strings.Contains(line, "_up{") {
			up.WriteString(line)
		}
	}
	return up.String()
}

// Over TCP, the link's round-trip time comes from the kernel.
func TestPingOnAllCarriers(t *testing.T) {
	for _, carrier := range []string{"quic", "tls", "plain"} {
		clients, broker, _ := startPair(t, echoServer(t), carrier)
		waitUp(t, clients, broker)
		for name, s := range map[string]*site{"broker": clients, "clients": broker} {
			p, err := s.g.Ping(t.Context(), name)
			if err != nil || p.Carrier != carrier || p.Lanes[0].RTT <= 0 || p.Lanes[1].RTT <= 0 || p.Link <= 0 {
				t.Errorf("%s: Ping = %+v, %v, want that transport, and round trips for both lanes and the link", carrier, p, err)
			}
			if a := s.g.Status().Peers[0].About; a == nil || a.Program != version.Get().Short() || a.MTU != 1500 || a.ClockOffset.Abs() > time.Minute {
				t.Errorf("%s: the peer describes itself as %+v, want this version, an MTU of 1500 and a clock within a minute", carrier, a)
			}
		}
	}
}

// echo holds that a connection to an echo server works.
func echo(t testing.TB, c net.Conn) {
	t.Helper()
	_ = c.SetDeadline(time.Now().Add(hangGuard))
	got := make([]byte, 5)
	_, err := io.WriteString(c, "hello")
	if err == nil {
		_, err = io.ReadFull(c, got)
	}
	if err != nil || string(got) != "hello" {
		t.Fatalf("echo: %q, %v", got, err)
	}
}

// idleLane returns a lane that only queues packets.
func idleLane() *lane.Lane {
	return lane.New(lane.Config{Stall: time.Hour, Queue: fairqueue.New(1<<24, time.Hour)})
}

// tapStreams returns the streams that a lane will open. Each must be received before the
// lane can use the next. The lane must not be running yet.
func tapStreams(l *lane.Lane) <-chan lane.Stream {
	streams, open := make(chan lane.Stream, 1), l.Open
	l.Open = func(ctx context.Context) (lane.Stream, error) {
		s, err := open(ctx)
		if err == nil {
			select {
			case streams <- s:
			case <-ctx.Done():
			}
		}
		return s, err
	}
	return streams
}

// A peer is up only if all of its lanes are.
func TestStatusOfLanes(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		texts, _ := userspaceTexts(t, echoServer(t), "quic")
		release := make(chan struct{})
		broker := start(t, texts[1])
		clients := startWith(t, texts[0], slog.New(slog.DiscardHandler), func(g *Gateway) {
			g.path.peers.ByName("broker").Lanes[tunnel.ClassBulk].OnHello = func([8]byte) { <-release }
		})
		waitUp(t, broker)
		eventually(t, "the messages lane is up", func() bool { return clients.g.Status().Peers[0].Lanes[0].Up })
		if s := clients.g.Status().Peers[0]; !s.Connected || s.Up || s.Lanes[1].Up || s.Error != "bulk lane: "+s.Lanes[1].Fault {
			t.Errorf("without the bulk lane: %+v", s)
		}
		close(release)
		waitUp(t, clients)
	})
}

// Neither Status nor shutdown waits for a lane that is stuck.
func TestShutdownWithAStuckLane(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		texts, _ := userspaceTexts(t, echoServer(t), "quic")
		stuck := make(chan struct{})
		start(t, texts[1])
		clients := startWith(t, texts[0], slog.New(slog.DiscardHandler), func(g *Gateway) {
			g.path.peers.ByName("broker").Lanes[tunnel.ClassBulk].OnUp = func() { close(stuck); <-t.Context().Done() }
		})
		<-stuck
		if n := clients.g.Status().Peers[0].Lanes[tunnel.ClassBulk].Epochs; n != 1 {
			t.Errorf("%d epochs", n)
		}
		clients.stop()
	})
}
