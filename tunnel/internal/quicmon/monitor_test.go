package quicmon

import (
	"bytes"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quic-go/quic-go/qlog"
	"github.com/quic-go/quic-go/qlogwriter"

	"sheaf/tunnel/internal/socket"
)

// A sender plays quic-go's part: it reports events to a monitor and writes to its socket.
type sender struct {
	socket.UDPConn
	*Monitor
	number  qlog.PacketNumber
	written int
}

func newSender() *sender {
	s := new(sender)
	s.Monitor = New(socket.NewUDP(s, socket.UDPConfig{Meter: socket.NewMeter()}), netip.AddrPort{})
	return s
}

func (s *sender) Close() error { return nil }

func (s *sender) WriteMsgUDP(b, _ []byte, _ *net.UDPAddr) (int, int, error) {
	s.written++
	return len(b), 0, nil
}

func (s *sender) send(size int) {
	s.number++
	b := bytes.Repeat([]byte{byte(s.number)}, size)
	s.RecordEvent(qlog.PacketSent{
		Header: qlog.PacketHeader{PacketType: qlog.PacketType1RTT, PacketNumber: s.number},
		Raw:    qlog.RawInfo{Length: size}, Frames: []qlog.Frame{{Frame: &qlog.PingFrame{}}},

		DatagramPayloadChecksum: qlog.CalculateDatagramPayloadChecksum(b),
	})
	s.socket.WriteTo(b, &net.UDPAddr{})
}

func (s *sender) acknowledgeLast() {
	ack := &qlog.AckFrame{AckRanges: []qlog.AckRange{{Smallest: s.number, Largest: s.number}}}
	s.RecordEvent(qlog.PacketReceived{Header: qlog.PacketHeader{PacketType: qlog.PacketType1RTT}, Frames: []qlog.Frame{{Frame: ack}}})
}

// measure gives the monitor and quic-go a round trip of one second.
func (s *sender) measure() {
	s.send(50)
	time.Sleep(time.Second)
	s.acknowledgeLast()
	s.RecordEvent(qlog.MetricsUpdated{MinRTT: time.Second, CongestionWindow: 2400})
}

// wantProbes lets the probe timeout expire after a delay, and counts the packets that leave.
func (s *sender) wantProbes(t *testing.T, after time.Duration, size, want int) {
	t.Helper()
	time.Sleep(after)
	s.written = 0
	s.RecordEvent(qlog.PTOCountUpdated{PTOCount: 1})
	for range probesPerTimeout {
		s.send(size)
	}
	if s.written != want {
		t.Errorf("%d packets left, want %d", s.written, want)
	}
}

func TestFlightIsNotRepeatedBeforeItCanBeAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSender()
		s.send(50)
		s.wantProbes(t, slowestAnswer-1, 50, 0)
		if got := s.Snapshot().Path.InFlight; got != 50+28 {
			t.Errorf("%d bytes are in flight", got)
		}
		s.wantProbes(t, 1, 50, 2)
		s.measure()
		s.send(50)
		s.wantProbes(t, time.Second-1, 50, 0)
		s.wantProbes(t, 1, 50, 2)
		s.wantProbes(t, time.Minute, 1200, 1)
	})
}

func TestSuspendLastsUntilAnAcknowledgement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSender()
		s.measure()
		s.send(50)
		s.Suspend()
		s.wantProbes(t, time.Minute, 50, 0)
		if !s.Ping() || s.Ping() {
			t.Error("exactly one ping may be queued")
		}
		s.measure()
		if got := s.Snapshot(); !got.Awaiting.IsZero() || got.Path.InFlight != 0 || got.Path.Loss != 0 {
			t.Errorf("after the outage: %+v", got)
		}
		s.wantProbes(t, time.Minute, 50, 2)
	})
}

func TestFullWindowIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSender()
		s.measure()
		s.RecordEvent(qlog.MetricsUpdated{MinRTT: time.Second, CongestionWindow: 2400, BytesInFlight: 2400})
		if s.Ping() {
			t.Error("a ping is possible with a full window")
		}
		s.Suspend()
		s.wantProbes(t, time.Minute, 1200, 0)
		for n := 1; n <= maxReleases+1; n++ {
			s.Release()
			s.Release()
			if hole := s.Snapshot().BlackHole; s.written != n || hole != (n > maxReleases) {
				t.Errorf("round %d: %d packets left, black hole %v", n, s.written, hole)
			}
			time.Sleep(time.Minute)
		}
	})
}

// The listener sees a move by the new address, and the initiator by the listener's challenge.
func TestWindowStartsAgainOnANewPath(t *testing.T) {
	for _, event := range []qlogwriter.Event{
		qlog.TupleAssigned{},
		qlog.PacketReceived{Header: qlog.PacketHeader{PacketType: qlog.PacketType1RTT}, Frames: []qlog.Frame{{Frame: &qlog.PathChallengeFrame{}}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSender()
			s.send(100)
			time.Sleep(100 * time.Millisecond)
			s.acknowledgeLast()
			before := s.Snapshot().Path.Window
			s.RecordEvent(event)
			if after := s.Snapshot().Path.Window; after == 0 || after > before/3 {
				t.Errorf("%s changed the window from %d to %d", event.Name(), before, after)
			}
		})
	}
}

func TestReceivingFollowsLargePackets(t *testing.T) {
	for name, receive := range map[string]func(*Monitor, int){
		"chunk": (*Monitor).ReceivedChunk,
		"stream": func(m *Monitor, size int) {
			m.RecordEvent(qlog.PacketReceived{Raw: qlog.RawInfo{Length: size}, Frames: []qlog.Frame{{Frame: &qlog.StreamFrame{}}}})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newSender().Monitor
			for _, c := range []struct {
				size  int
				after time.Duration
				want  bool
			}{{largePacket, 0, false}, {largePacket + 1, receivingTime - 1, true}, {largePacket + 1, receivingTime, false}} {
				receive(m, c.size)
				time.Sleep(c.after)
				if got := m.Snapshot().Path.Receiving; got != c.want {
					t.Errorf("%v after a %s of %d bytes, receiving is %v", c.after, name, c.size, got)
				}
			}
		})
	}
}
