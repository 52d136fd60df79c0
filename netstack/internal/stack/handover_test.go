package stack

import (
	"bytes"
	"slices"
	"sync"
	"testing"
	"time"

	"sheaf/internal/testbed/bubble"
	"sheaf/netstack/internal/relay"
)

const (
	retainedA     = "\x31\x04\x00\x01ax"
	retainedB     = "\x31\x04\x00\x01bx"
	plainA        = "\x30\x04\x00\x01ax"
	retainedAlias = "\x31\x07\x00\x00\x03\x23\x00\x01x"
	// The link of a race treats the packets with these messages specially.
	plainLost        = "\x30\x07\x00\x01alost"
	retainedLate     = "\x31\x07\x00\x01alate"
	retainedRepeated = "\x31\x0b\x00\x01arepeated"
)

// delay is how much later the link of a race delivers a late or repeated packet.
const delay = time.Second

// carryWithFaults drops the packets with plainLost, delays those with retainedLate, and repeats those with
// retainedRepeated, as after a lost ACK.
func carryWithFaults(from, to *Stack) {
	bufs, sizes := [][]byte{make([]byte, 1500)}, []int{0}
	for _, err := from.Read(bufs, sizes); err == nil; _, err = from.Read(bufs, sizes) {
		packet := slices.Clone(bufs[0][:sizes[0]])
		has := func(message string) bool { return bytes.Contains(packet, []byte(message)) }
		input := func() { to.Input([][]byte{packet}) }
		switch {
		case has(plainLost):
		case has(retainedLate):
			time.AfterFunc(delay, input)
		case has(retainedRepeated):
			input()
			time.AfterFunc(delay, input)
		default:
			input()
		}
	}
}

// A race has two clients, of which the first has a slow reader.
type race struct {
	t       *testing.T
	clients [2]relay.Stream
	readAt  chan time.Time // readAt gets the times at which the second client's bytes are read.
}

// inRace runs a test in virtual time. The first reader takes passTime to pass on each read.
func inRace(t *testing.T, passTime time.Duration, test func(*race)) {
	if !bubble.Virtual {
		t.Skip("the test needs virtual time")
	}
	bubble.Test(t, func(t *testing.T) {
		p := newPairWith(t, carryWithFaults)
		r := &race{t: t, readAt: make(chan time.Time, 1)}
		var readers sync.WaitGroup
		defer readers.Wait()
		for i, pass := range []func(){func() { time.Sleep(passTime) }, func() { r.readAt <- time.Now() }} {
			client, server := p.connect(t, i+1)
			r.clients[i] = client
			defer server.Reset()
			readers.Go(func() { readAll(server, pass) })
		}
		test(r)
	})
}

func readAll(s relay.Stream, pass func()) {
	b := make([]byte, 100)
	for {
		_, err := s.TryRead(b)
		if err == nil {
			pass()
		} else if err != relay.ErrWouldBlock || s.WaitRead() != nil {
			return
		}
	}
}

// run sends a message from each client, and returns how long the second one has waited.
func (r *race) run(first, second string) time.Duration {
	began := time.Now()
	r.send(0, first)
	r.send(1, second)
	return (<-r.readAt).Sub(began)
}

func (r *race) send(client int, message string) {
	if err := r.clients[client].Send([]byte(message)); err != nil {
		r.t.Fatal(err)
	}
}

func TestRetainedMessageWaitsForTheEarlierOnesReader(t *testing.T) {
	const passTime = 5 * time.Millisecond
	for name, test := range map[string]struct {
		first, second string
		want          time.Duration
	}{
		"the same topic":         {retainedA, retainedA, passTime},
		"behind other messages":  {plainA + retainedA, retainedB + retainedA, passTime},
		"an alias after a topic": {retainedA, retainedAlias, passTime},
		"a topic after an alias": {retainedAlias, retainedA, passTime},
		"another topic":          {retainedA, retainedB, 0},
		"the first is not kept":  {plainA, retainedA, 0},
		"the second is not kept": {retainedA, plainA, 0},
	} {
		inRace(t, passTime, func(r *race) {
			if got := r.run(test.first, test.second); got != test.want {
				r.t.Errorf("%s: the second message has waited %v, want %v", name, got, test.want)
			}
		})
	}
}

func TestSegmentBehindALossDoesNotProlongAHandover(t *testing.T) {
	const passTime = 5 * time.Millisecond
	inRace(t, passTime, func(r *race) {
		r.send(0, retainedA)
		r.send(0, plainLost)
		if got := r.run(plainA, retainedA); got != passTime {
			r.t.Errorf("the second message has waited %v, want %v", got, passTime)
		}
	})
}

func TestRetainedMessagesKeepTheirOrderAfterARepeatedPacket(t *testing.T) {
	const passTime = 5 * time.Millisecond
	inRace(t, passTime, func(r *race) {
		r.send(0, retainedRepeated)
		time.Sleep(2 * delay)
		if got := r.run(retainedA, retainedA); got != passTime {
			r.t.Errorf("the second message has waited %v, want %v", got, passTime)
		}
	})
}

func TestHandoverIncludesTheLaterPacketsOfItsMessage(t *testing.T) {
	const passTime = 5 * time.Millisecond
	inRace(t, passTime, func(r *race) {
		last := len(retainedA) - 1
		r.send(0, retainedA[:last])
		time.Sleep(2 * passTime)
		if got := r.run(retainedA[last:], retainedA); got != passTime {
			r.t.Errorf("the second message has waited %v, want %v", got, passTime)
		}
	})
}

func TestRetainedMessageThatFillsAGapIsHandedOver(t *testing.T) {
	const passTime = 5 * time.Millisecond
	inRace(t, passTime, func(r *race) {
		r.send(0, retainedLate)
		r.send(0, retainedA)
		time.Sleep(delay + time.Millisecond)

		began := time.Now()
		r.send(1, retainedA)
		if got, want := (<-r.readAt).Sub(began), passTime-time.Millisecond; got != want {
			r.t.Errorf("the second message has waited %v, want %v", got, want)
		}
	})
}

func TestStalledReaderHoldsUpTheInputOnce(t *testing.T) {
	inRace(t, time.Minute, func(r *race) {
		got := []time.Duration{r.run(retainedA, retainedA), r.run(retainedA, retainedA)}
		if want := []time.Duration{maxHandover, 0}; !slices.Equal(got, want) {
			r.t.Errorf("the second client has waited %v, want %v", got, want)
		}
	})
}

func TestSlowReaderTakesOnlyAShareOfTheInputsTime(t *testing.T) {
	const passTime, length = 10 * time.Millisecond, 10 * time.Second
	inRace(t, passTime, func(r *race) {
		var waited time.Duration
		for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(2 * passTime) {
			waited += r.run(retainedA, retainedA)
		}
		if share := length / waitShare; waited < share || waited > share+maxWaitDebt+passTime {
			r.t.Errorf("the input has waited %v, want %v and a first %v", waited, share, maxWaitDebt)
		}
	})
}

func FuzzRetainedTopics(f *testing.F) {
	f.Add([]byte(plainA + retainedA + retainedAlias + retainedB[:4]))
	f.Add([]byte("\x31\xff\xff\xff\x7f\x00\x01a"))
	f.Fuzz(func(t *testing.T, b []byte) {
		const leastHeader = 4
		size := 0
		for topic := range retainedTopics(b) {
			size += leastHeader + len(topic)
		}
		if size > len(b) {
			t.Errorf("%d bytes have topics that need %d", len(b), size)
		}
	})
}
