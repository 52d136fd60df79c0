package relay

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/internal/base/mqttpacket"
	"sheaf/netstack/internal/budget"
)

const (
	quotaRate = 10
	maxHeld   = 2 * overloadBytes

	connectPacket, pingPacket         = "\x10\x00", "\xc0\x00"
	pubackPacket, goodbyePacket       = "\x40\x02\x00\x01", "\xe0\x00"
	subscribePacket                   = "\x82\x02\x00\x01"
	atMostOnce, atLeastOnce     uint8 = 0, mqttpacket.FlagQoS1
)

// A quotaBroker is the end of a broker, which records each packet with the time of its first byte.
type quotaBroker struct {
	End
	began time.Time

	mu      sync.Mutex
	framer  mqttpacket.Framer
	packets []string
	times   []time.Duration
	err     error
}

func (b *quotaBroker) Send(data []byte) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(data) > 0 && b.err == nil {
		if b.framer.AtBoundary() {
			b.packets = append(b.packets, "")
			b.times = append(b.times, time.Since(b.began))
		}
		n, ok := b.framer.Advance(data)
		if !ok {
			n, b.framer = len(data), mqttpacket.Framer{}
		}
		b.packets[len(b.packets)-1] += string(data[:n])
		data = data[n:]
	}
	return b.err
}

// got returns the packets so far, and their times.
func (b *quotaBroker) got() ([]string, []time.Duration) {
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.packets), slices.Clone(b.times)
}

func (b *quotaBroker) Receive(*budget.Budget) (*budget.Chunk, int, error) { return nil, 0, io.EOF }

func (*quotaBroker) CloseWrite() error { return nil }
func (*quotaBroker) Flush()            {}
func (*quotaBroker) Reset()            {}
func (*quotaBroker) Close()            {}
func (*quotaBroker) backlog() Backlog  { return Backlog{} }

// withPacing runs a test in virtual time, and checks that the end returns its memory.
func withPacing(t *testing.T, test func(*testing.T, End, *quotaBroker)) {
	synctest.Test(t, func(t *testing.T) {
		broker, memory := &quotaBroker{began: time.Now()}, budget.New(1<<30, maxHeld)
		end := Pace(broker, quotaRate, memory)
		test(t, end, broker)
		end.Reset()
		if n := memory.Buffered(); n != 0 {
			t.Errorf("%d bytes stay charged after a reset, want 0", n)
		}
	})
}

// publications returns messages whose bodies have the given length.
func publications(count int, flags uint8, length int) (all []string) {
	for i := range count {
		all = append(all, string(mqttpacket.Append(nil, mqttpacket.PUBLISH, flags, fmt.Appendf(nil, "%0*d", length, i)...)))
	}
	return all
}

func sendAll(t *testing.T, end End, packets ...string) {
	t.Helper()
	if err := end.Send([]byte(strings.Join(packets, ""))); err != nil {
		t.Fatal(err)
	}
}

func TestPacingKeepsToTheQuotaHoweverTheBytesAreCut(t *testing.T) {
	for seed := range uint64(50) {
		withPacing(t, func(t *testing.T, end End, broker *quotaBroker) {
			random := rand.New(rand.NewPCG(seed, 0))
			want := publications(100, atLeastOnce, 1+random.IntN(3000))
			bytes := connectPacket + strings.Join(want, pingPacket)
			for len(bytes) > 0 {
				n := min(1+random.IntN(1<<random.IntN(16)), len(bytes))
				sendAll(t, end, bytes[:n])
				bytes = bytes[n:]
				time.Sleep(time.Duration(random.IntN(20)) * time.Millisecond)
			}
			end.Flush()

			packets, times := broker.got()
			var messages []string
			var sentAt []time.Duration
			for i, p := range packets {
				if p != pingPacket && p != connectPacket {
					messages, sentAt = append(messages, p), append(sentAt, times[i])
				}
			}
			if !slices.Equal(messages, want) || len(packets) != 2*len(want) {
				t.Fatalf("seed %d: the broker has %d packets with %d messages, want all, and in order", seed, len(packets), len(messages))
			}
			for i := quotaRate; i < len(sentAt); i++ {
				if took := sentAt[i] - sentAt[i-quotaRate]; took < quotaPeriod {
					t.Fatalf("seed %d: %d messages took %v, want at least %v", seed, quotaRate+1, took, quotaPeriod)
				}
			}
		})
	}
}

func TestWhatWaitsForTheQuota(t *testing.T) {
	for name, c := range map[string]struct {
		first    string
		messages int
		last     string
		want     time.Duration
	}{
		"the last message of the quota": {connectPacket, quotaRate - 1, "\x30\x01x", 0},
		"one more":                      {connectPacket, quotaRate, "\x30\x01x", quotaPeriod},
		"a ping":                        {connectPacket, 25, pingPacket, 0},
		"an acknowledgement":            {connectPacket, 25, pubackPacket, 0},
		"a subscription":                {connectPacket, 25, subscribePacket, 2 * quotaPeriod},
		"a DISCONNECT":                  {connectPacket, 25, goodbyePacket, 2 * quotaPeriod},
		"a DISCONNECT at the quota":     {connectPacket, quotaRate, goodbyePacket, 0},
		"an unfinished packet":          {connectPacket, 25, pubackPacket[:3], 2 * quotaPeriod},
		"a malformed length":            {connectPacket, 25, "\xc0\xff\xff\xff\xff\x01", 2 * quotaPeriod},
		"another protocol":              {"A\x00", 25, "\x30\x01x", 0},
	} {
		withPacing(t, func(t *testing.T, end End, broker *quotaBroker) {
			sendAll(t, end, c.first)
			sendAll(t, end, publications(c.messages, atMostOnce, 10)...)
			sendAll(t, end, c.last)
			if err := end.CloseWrite(); err != nil {
				t.Fatal(err)
			}
			packets, times := broker.got()
			if i := slices.Index(packets, c.last); i < 0 || times[i] != c.want || len(packets) != c.messages+2 {
				t.Errorf("%s: the broker has %q at %v, want all, with %q at %v", name, packets, times, c.last, c.want)
			}
		})
	}
}

func TestSteadyClientAtTheQuotaIsNotDelayed(t *testing.T) {
	const interval = time.Second / quotaRate
	withPacing(t, func(t *testing.T, end End, broker *quotaBroker) {
		sendAll(t, end, connectPacket)
		for _, m := range publications(1000, atMostOnce, 10) {
			sendAll(t, end, m)
			time.Sleep(interval)
		}
		end.Flush()
		if _, times := broker.got(); times[1000] != 999*interval {
			t.Errorf("the last message has arrived at %v, want %v", times[1000], 999*interval)
		}
	})
}

func TestSendBlocksBeyondTheQueue(t *testing.T) {
	const size = 128
	for extra, want := range []time.Duration{0, quotaPeriod} {
		withPacing(t, func(t *testing.T, end End, broker *quotaBroker) {
			sendAll(t, end, connectPacket)
			sendAll(t, end, publications(quotaRate+maxHeld/size+extra, atMostOnce, size-2)...)
			if took := time.Since(broker.began); took != want {
				t.Errorf("with %d messages beyond the queue, Send took %v, want %v", extra, took, want)
			}
		})
	}
}

// A client at twice the quota keeps its connection at QoS 0, as it does without the gateway, and is slowed down at QoS 1.
func TestClientThatExceedsTheQuotaForGood(t *testing.T) {
	for flags, wantSlowed := range map[uint8]bool{atMostOnce: false, atLeastOnce: true} {
		withPacing(t, func(t *testing.T, end End, _ *quotaBroker) {
			sendAll(t, end, connectPacket)
			var blocked time.Duration
			for _, m := range publications(4000, flags, 100) {
				began := time.Now()
				sendAll(t, end, m)
				blocked += time.Since(began)
				time.Sleep(time.Second / (2 * quotaRate))
			}
			if isSlowed := blocked > 0; isSlowed != wantSlowed {
				t.Errorf("flags %d: Send has blocked for %v, want blocking to be %t", flags, blocked, wantSlowed)
			}
		})
	}
}

func TestFailureEndsTheWaitForTheQuota(t *testing.T) {
	for want, fail := range map[error]func(End, *quotaBroker){
		net.ErrClosed: func(end End, _ *quotaBroker) { end.Reset() },
		io.ErrClosedPipe: func(_ End, b *quotaBroker) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.err = io.ErrClosedPipe
		},
	} {
		withPacing(t, func(t *testing.T, end End, broker *quotaBroker) {
			time.AfterFunc(time.Second, func() { fail(end, broker) })
			err := end.Send([]byte(connectPacket + strings.Join(publications(2000, atLeastOnce, 100), "")))
			if took := time.Since(broker.began); !errors.Is(err, want) || took > quotaPeriod {
				t.Errorf("Send returns %v after %v, want %v within %v", err, took, want, quotaPeriod)
			}
		})
	}
}

type endedOrigin struct{}

func (endedOrigin) HasPeerEnded() bool { return true }

func TestDrainWaitsForPacedMessages(t *testing.T) {
	withPacing(t, func(t *testing.T, end End, broker *quotaBroker) {
		const count = 200 // They take longer than drainStallTimeout.
		sendAll(t, end, connectPacket)
		sendAll(t, end, publications(count, atMostOnce, 10)...)
		g := &Group{Counters: new(Counters), Memory: budget.New(1<<30, 1<<20)}
		go g.Splice(new(quotaBroker), end, Label{Origin: endedOrigin{}})
		synctest.Wait()

		Drain([]*Group{g}, time.Now().Add(30*time.Second))
		g.Close()
		if packets, _ := broker.got(); len(packets) != 1+count {
			t.Errorf("the broker has %d packets after the drain, want %d", len(packets), 1+count)
		}
	})
}
