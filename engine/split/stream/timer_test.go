package stream

import (
	"testing"
	"time"

	"sheaf/internal/base/linksize"
)

// run lets time pass, and sends frames when they are due or asked for. It returns the datagrams of
// both directions.
func (p *pair) run(d time.Duration) (datagrams int) {
	for end := p.now + d; ; datagrams++ {
		switch at := min(p.site.Deadline(), p.hub.Deadline()); {
		case p.hub.asked:
			p.pass(p.hub)
		case p.site.asked:
			p.pass(p.site)
		case at > end:
			p.now = end
			return datagrams
		case at == p.site.Deadline():
			p.now = max(p.now, at)
			p.pass(p.site)
		default:
			p.now = max(p.now, at)
			p.pass(p.hub)
		}
	}
}

func TestFrameIsDueAtTheEarliestWait(t *testing.T) {
	p := newPair(t)
	slow, slowServer := p.connect(1)
	urgent, _ := p.connect(2)
	start := p.now
	slow.Write(start, []byte("one"), Delivery{Wait: 10 * time.Second, Kind: OneWay})
	slow.Write(start+time.Second, []byte("two"), Delivery{Wait: 10 * time.Second, Kind: OneWay})
	if at := p.site.Deadline(); at != start+10*time.Second {
		t.Errorf("due after %v", at-start)
	}
	p.now += 2 * time.Second
	urgent.Write(p.now, []byte("alarm"), Delivery{Kind: Request})
	if p.site.Deadline() != p.now {
		t.Error("an urgent message waits")
	}
	p.pass(p.site)
	p.wantRead(slowServer, "onetwo", nil)
	if p.site.Deadline() != Never {
		t.Error("another frame is due")
	}
}

func TestFullDatagramEndsTheWait(t *testing.T) {
	p := newPair(t)
	client, server := p.connect(1)
	long := Delivery{Wait: time.Minute, Kind: OneWay}
	client.Write(p.now, make([]byte, 5000), long) // The session learns that frames are a tenth of their content.
	p.settle()
	p.read(server)
	p.settle()
	client.Write(p.now, make([]byte, 10*linksize.FullBatch-100), long)
	if p.site.Deadline() != p.now+time.Minute {
		t.Error("less than a datagram does not wait")
	}
	client.Write(p.now, make([]byte, 200), long)
	if p.site.Deadline() != p.now+5*ms {
		t.Error("more than a datagram waits")
	}
}

func TestDatagramsPerMessage(t *testing.T) {
	for name, test := range map[string]struct {
		every     time.Duration
		delivery  Delivery
		answered  bool
		heartbeat time.Duration
		want      int // want is the number of datagrams for 120 messages.
	}{
		"the next message reveals a loss":  {time.Second, Delivery{Kind: OneWay}, false, 0, 120 + 2},
		"the heartbeat rides on messages":  {time.Second, Delivery{Kind: OneWay}, false, time.Minute, 120 + 3},
		"a lone message asks":              {30 * time.Second, Delivery{Kind: OneWay}, false, 0, 240},
		"batches reveal each other":        {time.Second, Delivery{Wait: 9500 * ms, Kind: OneWay}, false, 0, 12 + 2},
		"the reply is the acknowledgement": {time.Second, Delivery{Kind: Request}, true, time.Minute, 240},
	} {
		p := newPair(t)
		client, server := p.connect(1)
		p.site.SetHeartbeat(test.heartbeat)
		datagrams := 0
		for i := range 240 {
			client.Write(p.now, []byte("m"), test.delivery)
			if test.answered {
				p.pass(p.site)
				server.Write(p.now, []byte("a"), prompt)
				datagrams++
			}
			datagrams += p.run(test.every - 1)
			if i == 119 {
				datagrams = 0 // The first half is for learning the gap.
			}
			p.now++
		}
		if datagrams != test.want {
			t.Errorf("%s: %d datagrams, want %d", name, datagrams, test.want)
		}
	}
}

// Each message postpones the request for an answer, which would otherwise never reveal that the link has failed.
func TestFrequentMessagesAskOnceAMinute(t *testing.T) {
	p := newPair(t)
	client, _ := p.connect(1)
	var gap time.Duration
	for range 300 {
		p.now += time.Second
		client.Write(p.now, []byte("m"), Delivery{Kind: OneWay})
		heardAt := p.site.LastHeard()
		p.run(0)
		gap = max(gap, p.now-heardAt)
	}
	if gap != minUnasked {
		t.Errorf("the peer was not heard for %v", gap)
	}
}

func TestLastOneWayMessageIsConfirmed(t *testing.T) {
	p := newPair(t)
	client, _ := p.connect(1)
	for range 20 {
		client.Write(p.now, []byte("m"), Delivery{Kind: OneWay})
		p.run(time.Second)
	}
	if n := p.run(minReveal - time.Second - 1); n != 0 || p.site.Settled() {
		t.Fatalf("%d datagrams too early", n)
	}
	if n := p.run(time.Hour); n != 2 || !p.site.Settled() {
		t.Errorf("%d datagrams, settled: %v", n, p.site.Settled())
	}
}

func TestReliableTransportNeedsNoConfirmation(t *testing.T) {
	p := newPair(t)
	client, _ := p.connect(1)
	p.site.SetReliable(true)
	for _, gap := range []time.Duration{time.Second, time.Minute} {
		for range 20 {
			client.Write(p.now, []byte("m"), Delivery{Kind: OneWay})
			if n := p.run(gap); n != 1 {
				t.Fatalf("%d frames for a message every %v", n, gap)
			}
		}
	}
}

// Bytes that the gateway cannot read are all sent as replies. Over TCP, an acknowledgement that no answer carries
// costs two packets, and could reveal no loss.
func TestReliableTransportAsksForRepliesOnlyIfThatIsFree(t *testing.T) {
	const messages = 60
	for name, test := range map[string]struct {
		every       time.Duration
		answerAfter time.Duration
		want        int // want is the number of messages that ask.
	}{
		"one way, the peer is still tested each minute": {10 * time.Second, Never, messages / 6},
		"sparse messages each test the peer":            {minUnasked, Never, messages},
		"the answer carries the acknowledgement":        {10 * time.Second, answerTime, messages},
		"a late answer would not":                       {10 * time.Second, answerTime + 1, 0},
	} {
		p := newPair(t)
		client, server := p.connect(1)
		p.site.SetReliable(true)
		p.hub.SetReliable(true)
		asks := 0
		for i := range 2 * messages {
			next := p.now + test.every
			client.Write(p.now, []byte("m"), prompt)
			if p.pass(p.site).asks && i >= messages { // The first half is for learning.
				asks++
			}
			if test.answerAfter != Never {
				p.now += p.site.rtt + test.answerAfter
				server.Write(p.now, []byte("a"), prompt)
			}
			p.run(next - p.now)
		}
		if asks != test.want {
			t.Errorf("%s: %d messages ask, want %d", name, asks, test.want)
		}
	}
}

// The first bytes decide whether the link is to blame for a failed login, and an end forgets a stream only when its FIN
// is acknowledged.
func TestReliableTransportAsksForTheFirstBytesAndTheClose(t *testing.T) {
	p := newPair(t)
	client, _ := p.connect(1)
	p.site.SetReliable(true)
	for i, want := range []bool{true, false, true} {
		p.run(time.Second)
		client.Write(p.now, []byte("m"), prompt)
		if i == 2 {
			client.CloseWrite(p.now, prompt)
		}
		if asks := p.pass(p.site).asks; asks != want {
			t.Errorf("frame %d asks: %v", i, asks)
		}
	}
}

func TestLateReplyAsks(t *testing.T) {
	p := newPair(t)
	client, server := p.connect(1)
	client.Write(p.now, []byte("m"), Delivery{Kind: Request})
	p.run(time.Second)
	server.Write(p.now, []byte("a"), prompt)
	if !p.pass(p.hub).asks {
		t.Error("nobody would notice the loss of the reply")
	}
}

func TestOneHeartbeatServesBothEnds(t *testing.T) {
	p := newPair(t)
	p.site.SetHeartbeat(time.Minute)
	p.hub.SetHeartbeat(75 * time.Second)
	if n := p.run(10 * time.Minute); n != 20 || p.site.LastHeard() != p.now || p.hub.LastHeard() != p.now {
		t.Errorf("%d datagrams in ten minutes, last heard at %v and %v", n, p.site.LastHeard(), p.hub.LastHeard())
	}
}

func TestFlushFetchesThePeersBatch(t *testing.T) {
	p := newPair(t)
	client, server := p.connect(1)
	client.Write(p.now, []byte("held"), Delivery{Wait: time.Minute, Kind: OneWay})
	p.hub.Flush(p.now)
	p.send(p.hub, 9, false)
	p.newEpoch() // The request survives its loss.
	if p.hub.Settled() {
		t.Fatal("settled before the answer")
	}
	p.pass(p.hub)
	if p.site.Deadline() != p.now {
		t.Fatal("the peer keeps its batch")
	}
	p.pass(p.site)
	p.wantRead(server, "held", nil)
	if !p.hub.Settled() {
		t.Error("not settled after the answer")
	}
}
