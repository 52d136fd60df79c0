package lanecore

import (
	"fmt"
	"testing"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/wire"
	"sheaf/parsers/builtin"
	"sheaf/tunnel"
)

// fifoStreams supplies the packets of a fifo as segments, which are due at once.
type fifoStreams struct {
	fakeStreams
	*fifo
}

func (s *fifoStreams) Deadline() time.Duration {
	if len(s.packets) == 0 {
		return Never
	}
	return s.packets[0].At
}

func (s *fifoStreams) Next(dst []byte, now time.Duration, _ uint64, sparseOnly bool) []byte {
	defer s.Recycle()
	for _, p := range s.Take(now, 1, sparseOnly) {
		dst = append(dst, p.Data...)
	}
	return dst
}

// A mixedLane carries a small message every 25 ms and a large one every second, in virtual time. Each end has one
// core, on which the model takes a fixed time for each byte of its output.
type mixedLane struct {
	own, peer time.Duration // These are the factors by which the CPUs are slower than a server's.
	split     bool
}

// run returns the longest delay of a small message once two large ones have shown the speed of both ends. It also
// returns the share of the large messages that was modelled.
func (c mixedLane) run(t *testing.T) (worst time.Duration, modelled float64) {
	const (
		seconds, segments, segmentSize = 4, 30, 1400
		perByte, interval, oneWay      = 3 * time.Microsecond, 25 * ms, 10 * ms
	)
	type report struct {
		at    time.Duration
		frame []byte
	}
	var (
		now, peerBusy time.Duration
		queue         fifo
		ends          [2]*End
		reports       []report
		smallAt       []time.Duration
		control       int
		encoding      bool
	)
	controlOf := func(b []byte) (size, frameSize int) {
		f, n, err := wire.ParseFrame(b)
		if err != nil {
			t.Fatal(err)
		}
		return len(f.Control), n
	}
	stopwatch := func() time.Duration {
		if encoding {
			size, _ := controlOf(ends[a].framer.frame)
			now += time.Duration(size) * perByte * c.own
		}
		encoding = !encoding
		return now
	}
	for i := range ends {
		codec, err := aggregate.NewLane(aggregate.Config{Registry: builtin.Registry()})
		if err != nil {
			t.Fatal(err)
		}
		ends[i] = New(Config{Codec: codec, Path: tunnel.Path{RTT: 2 * oneWay, MinRTT: 2 * oneWay}, Stopwatch: stopwatch})
	}
	if c.split {
		ends[a].BeginSplit(&fifoStreams{fifo: &queue}, false)
	} else {
		ends[a].cfg.Queue = &queue
	}
	decode := func(stream []byte) {
		for len(stream) > 0 {
			size, n := controlOf(stream)
			peerBusy = max(peerBusy, now+oneWay) + time.Duration(size)*perByte*c.peer
			_, err := ends[b].decode(peerBusy, stream, false, func(packets [][]byte) error {
				for _, p := range packets {
					if len(p) < segmentSize {
						if smallAt[0] > 2*time.Second {
							worst = max(worst, peerBusy-oneWay-smallAt[0])
						}
						smallAt = smallAt[1:]
					}
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			reports = append(reports, report{peerBusy + oneWay, ends[b].cfg.Codec.Merger.Report(nil, peerBusy)})
			control, stream = control+size, stream[n:]
		}
	}
	for next := time.Duration(0); now < seconds*time.Second; {
		for ; next <= now; next += interval {
			smallAt = append(smallAt, next)
			queue.packets = append(queue.packets, Packet{next, udpPacket(a, 4000, "21.5")})
			for i := 0; i < segments && next%time.Second == interval; i++ {
				text := fmt.Sprintf("%x", noise(int(next)+i, segmentSize/2))
				queue.packets = append(queue.packets, Packet{next, udpPacket(a, 5000, text)})
			}
		}
		for ; len(reports) > 0 && reports[0].at <= now; reports = reports[1:] {
			if _, err := ends[a].decode(now, reports[0].frame, false, func([][]byte) error { return nil }); err != nil {
				t.Fatal(err)
			}
		}
		out, err := ends[a].Poll(now, nil)
		if err != nil {
			t.Fatal(err)
		}
		decode(out.Stream)
		if len(out.Stream) == 0 {
			wakeAt := min(next, ends[a].Deadline())
			if len(reports) > 0 {
				wakeAt = min(wakeAt, reports[0].at)
			}
			if wakeAt <= now {
				t.Fatalf("at %v, the lane polls without sleeping or sending", now)
			}
			now = wakeAt
		}
	}
	return worst, float64(control) / (seconds * segments * segmentSize / 2)
}

func TestLargeMessagesTakeTurns(t *testing.T) {
	for name, tt := range map[string]struct {
		mixedLane
		least, most float64
		delay       time.Duration
	}{
		"packet mode":     {mixedLane{own: 1, peer: 1}, 0.95, 2, 25 * ms},
		"split mode":      {mixedLane{own: 1, peer: 1, split: true}, 0.95, 2, 25 * ms},
		"a slower sender": {mixedLane{own: 3, peer: 1}, 0.9, 2, 25 * ms},
		"a slower peer":   {mixedLane{own: 1, peer: 2}, 0.95, 2, 25 * ms},
		"a router":        {mixedLane{own: 20, peer: 1}, 0, 0.1, 25 * ms},
		"to a router":     {mixedLane{own: 1, peer: 20, split: true}, 0, 0.2, 50 * ms}, // One segment takes 42 ms, and corrects the estimate.
	} {
		worst, modelled := tt.run(t)
		t.Logf("%s: %.2f modelled, delay %v", name, modelled, worst)
		if modelled < tt.least || modelled > tt.most || worst > tt.delay {
			t.Errorf("%s: want from %.2f to %.2f modelled within %v", name, tt.least, tt.most, tt.delay)
		}
	}
}

// restingEnd returns an End whose turn of two frames has ended at time 0, and which has a large packet in its queue.
func restingEnd(t *testing.T, slowdown float64, took time.Duration) (*End, *fifo) {
	codec, err := aggregate.NewLane(aggregate.Config{Registry: builtin.Registry()})
	if err != nil {
		t.Fatal(err)
	}
	queue := &fifo{packets: []Packet{{0, udpPacket(a, 5000, noise(0, 700))}}}
	e := New(Config{Codec: codec, Queue: queue})
	e.turns.hadTrial = true
	e.turns.peer.slowdown = slowdown
	e.turns.encoded(0, 1, 900, took/2, turnShare/2)
	e.turns.encoded(0, 2, 900, took/2, turnShare/2)
	e.turns.endPoll(0)
	return e, queue
}

// A lossy link can make the peer seem very slow, and a busy host can make a turn seem long. The product of the two
// must not hold packets back for seconds.
func TestRestEnds(t *testing.T) {
	const longest = 304 * ms
	for name, tt := range map[string]struct {
		slowdown float64
		took     time.Duration
		decoded  uint64 // The peer reports so many frames at reportAt.
		reportAt time.Duration
		want     time.Duration
	}{
		"below the bound":        {slowdown: 2, took: 299 * ms, want: longest - ms},
		"at the bound":           {slowdown: 2, took: 300 * ms, want: longest},
		"past the bound":         {slowdown: 2, took: 301 * ms, want: longest},
		"the peer is silent":     {slowdown: maxSlowdown, took: 66 * ms, want: longest},
		"the peer is behind":     {maxSlowdown, 66 * ms, 1, 50 * ms, longest},
		"the peer has caught up": {maxSlowdown, 66 * ms, 2, 50 * ms, 50 * ms},
		"this end has to read":   {maxSlowdown, 66 * ms, 2, ms, maxRest},
	} {
		t.Run(name, func(t *testing.T) {
			e, queue := restingEnd(t, tt.slowdown, tt.took)
			before := e.Deadline()
			needsPoll := e.noteAcknowledged(tt.reportAt, tt.decoded)
			if got := e.Deadline(); got != tt.want {
				t.Fatalf("the rest ends at %v, want %v", got, tt.want)
			}
			if needsPoll != (tt.want < before) {
				t.Errorf("the deadline has moved from %v to %v, and needsPoll is %v", before, tt.want, needsPoll)
			}
			if _, err := e.Poll(tt.want, nil); err != nil || queue.Bytes() > 0 {
				t.Errorf("the next poll leaves %d bytes in the queue, with error %v", queue.Bytes(), err)
			}
		})
	}
}

func TestPeerIsSlowOnlyByItsOwnReport(t *testing.T) {
	const rtt, work, size = 20 * ms, 10 * ms, 500
	for name, tt := range map[string]struct {
		inFlight      int
		early, late   uint64 // The peer has decoded so many of three frames after 30 ms, and after 320 ms.
		wantsSlowdown bool
	}{
		"a slow peer":   {0, 0, 2, true},
		"a silent peer": {0, 0, 3, false},
		"a slow link":   {size, 0, 2, false},
		"a lost frame":  {0, 2, 2, false},
	} {
		var p peerSpeed
		for frame := range uint64(3) {
			p.sent(0, frame+1, size, work)
		}
		p.observe(30*ms, tunnel.Path{RTT: rtt, InFlight: tt.inFlight})
		p.acknowledged(30*ms, tt.early, rtt)
		p.acknowledged(320*ms, tt.late, rtt)
		want := work
		if tt.wantsSlowdown {
			want = 10 * work
		}
		if got := p.scale(320*ms, work); got != want {
			t.Errorf("%s: the peer takes %v, want %v", name, got, want)
		}
	}
}

func TestSlowdownIsBounded(t *testing.T) {
	const rtt, work, size = 20 * ms, 10 * ms, 500
	for measured, want := range map[time.Duration]time.Duration{
		maxSlowdown - 1: maxSlowdown - 1,
		maxSlowdown:     maxSlowdown,
		maxSlowdown + 1: maxSlowdown,
	} {
		var p peerSpeed
		p.sent(0, 1, size, work/2)
		p.sent(0, 2, size, work/2)
		p.observe(30*ms, tunnel.Path{RTT: rtt})
		now := rtt + measured*work
		p.acknowledged(now, 1, rtt)
		if got := p.scale(now, work); got != want*work {
			t.Errorf("a peer that is %d times slower takes %v, want %v", measured, got, want*work)
		}
	}
}

func TestSlowdownIsForgottenOrRefuted(t *testing.T) {
	p := peerSpeed{slowdown: 8}
	if got := p.estimate(slowdownHalfLife); got != 4 {
		t.Errorf("after its half-life, the slowdown is %v", got)
	}
	p.sent(0, 1, 500, 10*ms)
	p.acknowledged(40*ms, 1, 20*ms)
	if got := p.estimate(40 * ms); got != 2 {
		t.Errorf("after a prompt acknowledgement, the slowdown is %v", got)
	}
}
