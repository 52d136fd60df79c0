package replay

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"sheaf/engine/lane/thin"
	"sheaf/internal/base/linksize"
	"sheaf/tunnel"
)

func usualLink() *Link {
	return &Link{Carrier: tunnel.QUIC, RTT: 20 * time.Millisecond, Keepalive: 25 * time.Second, Stall: 2 * time.Second, Datagrams: true}
}

// TestCarrier checks what one frame costs, together with the silence after it.
func TestCarrier(t *testing.T) {
	const quicAck, quicAckDelay = 54, 25 * time.Millisecond
	same := func(*Link) {}
	datagram := func(n int) thin.Output { return thin.Output{Datagrams: []thin.Datagram{{Payload: make([]byte, n)}}} }
	stream := func(n int) thin.Output { return thin.Output{Stream: make([]byte, n)} }
	for name, c := range map[string]struct {
		change   func(*Link)
		out      thin.Output
		silence  time.Duration
		up, down Carried
	}{
		"thin":       {same, datagram(9), 25*time.Second - 1, Carried{1, 55, 0, 0}, Carried{}},
		"keepalive":  {same, datagram(9), 25 * time.Second, Carried{2, 84, 0, 29}, Carried{}},
		"probe":      {same, datagram(9), 200 * time.Second, Carried{10, 363, 0, 308}, Carried{1, quicAck, 0, quicAck}},
		"largest":    {same, datagram(thin.MaxPayload), time.Second, Carried{1, 1228, 0, 0}, Carried{}},
		"one packet": {same, stream(1168), time.Second, Carried{1, 1228, 0, 0}, Carried{1, quicAck, quicAck, 0}},
		"two":        {same, stream(1169), time.Second, Carried{2, 1289, 0, 0}, Carried{1, quicAck, quicAck, 0}},
		"three":      {same, stream(3000), time.Second, Carried{3, 3180, 0, 0}, Carried{2, 2 * quicAck, 2 * quicAck, 0}},
		"stream":     {same, stream(10), quicAckDelay - 1, Carried{1, 70, 0, 0}, Carried{}},
		"twice":      {func(l *Link) { l.Repeat, l.IPv6 = true, true }, datagram(9), 0, Carried{2, 150, 0, 0}, Carried{}},
		"tls":        {func(l *Link) { l.Carrier = tunnel.TLS }, stream(10), 201 * time.Second, Carried{3, 188, 0, 104}, Carried{3, 156, 52, 104}},
	} {
		cfg := Config{Link: usualLink()}
		c.change(cfg.Link)
		l := newCarrier(&cfg)
		l.carry(Up, 0, burst{Output: &c.out})
		l.advance(c.silence)
		if l.ways != [2]Carried{c.up, c.down} {
			t.Errorf("%s: the link has carried %+v, want %+v up and %+v down", name, l.ways, c.up, c.down)
		}
	}
}

// TestAcknowledgementIsDue checks that the lane core gets the link's parameters.
func TestAcknowledgementIsDue(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Link)
		want   time.Duration
	}{
		"a datagram":        {func(*Link) {}, thin.Hold},
		"without datagrams": {func(l *Link) { l.Datagrams = false }, 500 * time.Millisecond},
		"over TLS":          {func(l *Link) { l.Carrier = tunnel.TLS }, 500 * time.Millisecond},
		"a long round trip": {func(l *Link) { l.Datagrams, l.RTT = false, 3*time.Second }, 3 * time.Second},
	} {
		cfg := config(-1)
		cfg.Link = usualLink()
		c.change(cfg.Link)
		r, err := New(cfg)
		if err == nil {
			err = r.Add(0, question)
		}
		if err != nil {
			t.Fatal(err)
		}
		if at, _ := r.deadline(r.ends[tunnel.ClassBulk][Down]); at != c.want {
			t.Errorf("%s: due at %v, want %v", name, at, c.want)
		}
	}
}

var question = []byte{0x45, 0, 0, 29, 0, 0, 0, 0, 64, 17, 0, 0, 10, 1, 1, 1, 10, 2, 0, 10, 0x90, 0, 0x20, 0, 0, 9, 0, 0, '?'}

// Each turn of an exchange needs a frame, however long packets may wait. Beyond maxExchange, packets
// share frames.
func TestAnswerWaitsForQuestion(t *testing.T) {
	answer := slices.Concat(question[:12], question[16:20], question[12:16], question[22:24], question[20:22], question[24:])
	for packets, want := range map[int]int{3: 3, maxExchange: maxExchange, maxExchange + 1: 2} {
		cfg := config(20 * time.Millisecond)
		cfg.Lane.Metered, cfg.Link = true, &Link{Carrier: tunnel.QUIC}
		r, err := New(cfg)
		for i := 0; i < packets && err == nil; i++ {
			err = r.Add(time.Duration(i), [][]byte{question, answer}[i%2])
		}
		if err != nil || r.Finish() != nil {
			t.Fatalf("adding the packets gives %v and the replay has the fault %v, want neither", err, r.fault)
		}
		if c := r.Total(); int(c.Frames) != want || int(c.Identical) != packets {
			t.Errorf("%d packets: %+v, want %d frames", packets, c, want)
		}
	}
}

// If their data fits in thin datagrams, the rivals pay no more for the transport than sheaf does.
func TestRivalsHaveTheSameLink(t *testing.T) {
	cfg := config(0)
	cfg.Compare, cfg.Link = true, usualLink()
	cfg.Link.RTT = time.Millisecond
	p := replayFile(t, filepath.Join("..", "..", "testdata", "telemetry-40.pcap.gz"), cfg)
	for _, v := range p.Compare[1:4] {
		if v.CarrierPackets != p.CarrierPackets || v.BytesWire != v.Bytes+linksize.ThinOverhead*v.CarrierPackets {
			t.Errorf("%+v beside %+v", v, p.Counts)
		}
	}
}

func TestCopiesOfHosts(t *testing.T) {
	for delay, want := range map[time.Duration]uint64{minTimeout: 0, minTimeout + 1: 1, time.Second: 3} {
		s := tcpSender{awaits: true, waited: delay - 5}
		if got := s.answered(5); got != want {
			t.Errorf("%d copies in %v, want %d", got, delay, want)
		}
		s.awaits = true
		if s.answered(5) >= max(want, 1) {
			t.Errorf("the host has not learned of %v", delay)
		}
	}
	for wait, some := range map[time.Duration]bool{5 * time.Millisecond: false, time.Second: true} {
		cfg := config(wait)
		cfg.Lane.Metered, cfg.Link = true, usualLink()
		if p := replayFile(t, filepath.Join("..", "..", "testdata", "telemetry-40.pcap.gz"), cfg); !p.Exact() || p.Resent > 0 != some {
			t.Errorf("%v: %d copies, exact %v", wait, p.Resent, p.Exact())
		}
	}
	if r := (resent{captured: 1}); r.charges(4) || !r.charges(1) {
		t.Errorf("the count of copies is %+v, want charges(4) to be false and charges(1) true", r)
	}
}
