package replay

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"sheaf/engine/thin"
	"sheaf/tunnel"
)

func usualLink() *Link {
	return &Link{Carrier: tunnel.QUIC, RTT: 20 * time.Millisecond, Keepalive: 25 * time.Second, Stall: 2 * time.Second, Datagrams: true}
}

// What one frame costs, with the silence behind it, and when the other end has to say something.
func TestLink(t *testing.T) {
	same, report := func(*Link) {}, 500*time.Millisecond
	for name, c := range map[string]struct {
		change   func(*Link)
		size     int
		silence  time.Duration
		up, down Carried
		due      time.Duration
	}{
		"thin":      {same, 10, 25*time.Second - 1, Carried{1, 55, 0, 0}, Carried{}, thin.Hold},
		"keepalive": {same, 10, 25 * time.Second, Carried{2, 84, 0, 29}, Carried{}, thin.Hold},
		"question":  {same, 10, 200 * time.Second, Carried{10, 363, 0, 308}, Carried{1, quicAck, 0, quicAck}, thin.Hold},
		"largest":   {same, 1 + thin.MaxPayload, time.Second, Carried{1, 1228, 0, 0}, Carried{}, thin.Hold},
		"too large": {same, 2 + thin.MaxPayload, time.Second, Carried{1, 1244, 0, 0}, Carried{1, quicAck, quicAck, 0}, report},
		"three":     {same, 3000, time.Second, Carried{3, 3180, 0, 0}, Carried{2, 2 * quicAck, 2 * quicAck, 0}, report},
		"stream":    {func(l *Link) { l.Datagrams = false }, 10, quicAckDelay - 1, Carried{1, 70, 0, 0}, Carried{}, report},
		"twice":     {func(l *Link) { l.Repeat, l.IPv6 = true, true }, 10, 0, Carried{2, 150, 0, 0}, Carried{}, thin.Hold},
		"tls":       {func(l *Link) { l.Carrier = tunnel.TLS }, 10, 26 * time.Second, Carried{3, 188, 0, 104}, Carried{3, 156, 52, 104}, report},
	} {
		cfg := Config{Link: usualLink()}
		c.change(cfg.Link)
		l := newLink(&cfg)
		l.send(Up, 0, cargo{size: c.size, length: 1, packets: 1, asks: true})
		l.advance(c.silence)
		if l.ways != [2]Carried{c.up, c.down} || l.dueAt(Down) != c.due {
			t.Errorf("%s: %+v, due at %v", name, l.ways, l.dueAt(Down))
		}
	}
}

// Each turn of an exchange is a frame, however long packets may wait; past maxExchange they share.
func TestAnswerWaitsForQuestion(t *testing.T) {
	question := []byte{0x45, 0, 0, 29, 0, 0, 0, 0, 64, 17, 0, 0, 10, 1, 1, 1, 10, 2, 0, 10, 0x90, 0, 0x20, 0, 0, 9, 0, 0, '?'}
	answer := slices.Concat(question[:12], question[16:20], question[12:16], question[22:24], question[20:22], question[24:])
	for packets, want := range map[int]int{3: 3, maxExchange: maxExchange, maxExchange + 1: 2} {
		cfg := config(20 * time.Millisecond)
		cfg.Lane.Metered, cfg.Link = true, &Link{Carrier: tunnel.QUIC}
		r, err := New(cfg)
		for i := 0; i < packets && err == nil; i++ {
			err = r.Add(time.Duration(i), [][]byte{question, answer}[i%2])
		}
		if err != nil || r.Finish() != nil {
			t.Fatal(err, r.fault)
		}
		if c := r.Total(); int(c.Frames) != want || int(c.Identical) != packets {
			t.Errorf("%d packets: %+v, want %d frames", packets, c, want)
		}
	}
}

// Where their packets fit thin datagrams, rivals pay no more for the carrier than frames do.
func TestRivalsHaveTheSameLink(t *testing.T) {
	cfg := config(0)
	cfg.Compare, cfg.Link = true, usualLink()
	cfg.Link.RTT = time.Millisecond
	p := replayFile(t, filepath.Join("..", "..", "testdata", "telemetry-40.pcap.gz"), cfg)
	for _, v := range p.Compare[1:4] {
		if v.CarrierPackets != p.CarrierPackets || v.BytesWire != v.Bytes+thin.Overhead*v.CarrierPackets {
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
		t.Errorf("%+v", r)
	}
}
