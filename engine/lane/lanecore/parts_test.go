package lanecore

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/wire"
	"sheaf/internal/base/linksize"
	"sheaf/parsers"
	"sheaf/parsers/builtin"
	"sheaf/tunnel"
)

// heldStreams has segments that a window has held, among which one may be urgent.
type heldStreams struct {
	fakeStreams
	// isOff makes every segment count as urgent, so that each part is a frame.
	isOff     bool
	urgent    []byte
	hasUrgent bool // hasUrgent is set if the current frame has the urgent segment.
}

func (s *heldStreams) Next(dst []byte, now time.Duration, frame uint64, sparseOnly bool) []byte {
	dst = s.fakeStreams.Next(dst, now, frame, sparseOnly)
	s.hasUrgent = s.hasUrgent || (len(dst) > 0 && slices.Equal(dst, s.urgent))
	return dst
}

func (s *heldStreams) Held() (unsent int, onlyHeld bool) {
	for _, segment := range s.segments {
		unsent += len(segment)
	}
	return unsent, !s.isOff && !s.hasUrgent
}

// A heldLane sends windows of MQTT messages over a path that carries a frame of the least size in 25 ms.
type heldLane struct {
	*script
	held   heldStreams
	port   int
	seq    uint32
	frames []Frame
	// onLink counts the bytes of the frames with their packets' headers, and untilUrgent those up to the end of the
	// urgent segment's frame.
	onLink, untilUrgent int
}

// newHeldLane returns a lane whose codec has already seen some states.
func newHeldLane(t *testing.T, isOff bool) *heldLane {
	l := &heldLane{held: heldStreams{isOff: isOff}, port: 1}
	l.script = newScript(t, func(c *Config) {
		codec, err := aggregate.NewLane(aggregate.Config{Registry: builtin.Registry(), Limits: wire.DefaultLimits, Metered: true})
		if err != nil {
			t.Fatal(err)
		}
		c.Codec = codec
		c.Class = tunnel.ClassMessages
		c.Path = tunnel.Path{RTT: 200 * ms, MinRTT: 200 * ms, Window: 3000}
	})
	l.ends[a].cfg.OnFrame = l.onFrame
	l.ends[a].BeginSplit(&l.held, false)

	l.held.asks = true
	for range 3 {
		l.window(states(4))
		l.rest()
	}
	return l
}

func (l *heldLane) onFrame(_ time.Duration, f Frame, _ []Arrival) {
	l.frames = append(l.frames, f)
	l.onLink += f.Size + linksize.ThinOverhead
	if l.held.hasUrgent {
		l.untilUrgent = l.onLink
		l.held.hasUrgent = false
	}
}

// rest lets the path become idle, and forgets the frames so far.
func (l *heldLane) rest() {
	l.wait(4 * time.Second)
	l.ends[a].SetPath(l.now, l.ends[a].path, true)
	l.frames = nil
	l.onLink = 0
}

// atOnce returns the bytes that the lane has put on the link since its last rest, plus all that it has sent again.
// The frames on the stream share their packets, so their headers are left out.
func (l *heldLane) atOnce() int {
	bytes := int(l.ends[a].DatagramStats().BytesRepeated)
	for _, f := range l.frames {
		bytes += f.Size
		if f.Datagram {
			bytes += linksize.ThinOverhead
		}
	}
	return bytes
}

const alarm = "alarm"

// window sends messages with the given bodies, each in a segment of its own.
func (l *heldLane) window(bodies []string) {
	for _, body := range bodies {
		payload := codectest.Publish("yard/state", body, 0)
		segment := codectest.Segment{Port: l.port, Seq: l.seq, Flags: parsers.FlagACK, Payload: payload}
		l.seq += uint32(len(payload))
		l.held.segments = append(l.held.segments, segment.Packet())
		if body == alarm {
			l.held.urgent = segment.Packet()
		}
	}
	l.poll(a)
}

// drain sends the segments that had to wait for room on the path.
func (l *heldLane) drain() {
	for len(l.held.segments) > 0 {
		l.now += l.ends[a].path.RTT
		l.setPath(a, l.ends[a].path, true)
	}
}

// bodies returns the results of body for 0 to n-1.
func bodies(n int, body func(i int) string) (all []string) {
	for i := range n {
		all = append(all, body(i))
	}
	return all
}

// states returns n messages of about 400 bytes, which compress to a twentieth.
func states(n int) []string {
	return bodies(n, func(i int) string {
		nodes := strings.Repeat(`{"nodeId":"dock","released":true},`, 10)
		return fmt.Sprintf(`{"headerId":%d,"check":"%x","nodeStates":[%s],"errors":[]}`, i, noise(n+i, 8), nodes)
	})
}

func noises(n, size int) []string {
	return bodies(n, func(i int) string { return noise(1000+i, size) })
}

func base64s(n, size int) []string {
	return bodies(n, func(i int) string { return base64.StdEncoding.EncodeToString([]byte(noise(2000+i, size*3/4))) })
}

func TestWindowThatFitsLeavesInOneDatagram(t *testing.T) {
	for _, n := range []int{4, 5, 6, 24, 60} {
		l := newHeldLane(t, false)
		l.window(states(n))
		if len(l.frames) != 1 || l.frames[0].Packets != n || !l.frames[0].Datagram {
			t.Errorf("%d messages leave in the frames %+v, want one datagram", n, l.frames)
		}
	}
}

func TestLargerWindowFillsItsDatagrams(t *testing.T) {
	const least = linksize.UDPPayload * 3 / 4
	l := newHeldLane(t, false)
	l.window(states(180))
	if len(l.frames) < 2 {
		t.Fatalf("the frames are %+v, want several", l.frames)
	}
	for i, f := range l.frames {
		if isLast := i == len(l.frames)-1; !f.Datagram || (f.Size < least && !isLast) {
			t.Errorf("the frames are %+v, want datagrams of at least %d bytes before the last", l.frames, least)
		}
	}
}

// There is no room for another full part, but there is for the rest.
func TestWindowThatCompressesLessLeavesInOneDatagram(t *testing.T) {
	l := newHeldLane(t, false)
	l.window(bodies(7, func(i int) string { return fmt.Sprintf("%x", noise(i, 130)) + strings.Repeat(" ", 100) }))
	if len(l.frames) != 1 || !l.frames[0].Datagram || l.frames[0].Size < 900 {
		t.Errorf("the frames are %+v, want one datagram that is nearly full", l.frames)
	}
}

// contents returns windows that compress well, badly, and first one way and then the other.
func contents() map[string][]string {
	return map[string][]string{
		"states":              states(100),
		"noise":               noises(30, 1000),
		"small noise":         noises(100, 60),
		"Base64":              base64s(30, 1000),
		"states, then noise":  slices.Concat(states(20), noises(20, 1000)),
		"states, then Base64": slices.Concat(states(60), base64s(20, 1000)),
		"Base64, then states": slices.Concat(base64s(4, 1000), states(60)),
		"both in turn":        slices.Concat(states(10), base64s(2, 300), states(30), noises(1, 1300), states(20)),
	}
}

func TestUrgentMessageWaitsBehindNoMoreBytes(t *testing.T) {
	for name, window := range contents() {
		for ahead := 21; ahead <= len(window); ahead += 21 {
			var waits [2]int
			for i, isOff := range []bool{false, true} {
				l := newHeldLane(t, isOff)
				l.window(slices.Concat(window[:ahead], []string{alarm}))
				l.drain()
				waits[i] = l.untilUrgent
			}
			if waits[0] == 0 || waits[0] > waits[1] {
				t.Errorf("%s: behind %d messages, it takes %d bytes, want at most the %d of separate frames", name, ahead, waits[0], waits[1])
			}
		}
	}
}

// A frame is decoded only when all of it has arrived. Five states reach the limit of a part.
func TestUrgentMessagesPartEndsItsFrame(t *testing.T) {
	for ahead, want := range map[int]int{0: 6, 4: 6, 5: 11, 22: 26} {
		l := newHeldLane(t, false)
		l.window(slices.Insert(states(40), ahead, alarm))
		if len(l.frames) != 2 || l.frames[0].Packets != want {
			t.Errorf("behind %d messages, the frames are %+v, want %d packets and then the rest", ahead, l.frames, want)
		}
	}
}

// An urgent message that comes just after a window waits for all that the window's first polls have sent. That includes
// the datagrams that are sent again when a backlog moves the lane to the stream.
func TestPartsPutNoMoreOnTheLinkAtOnce(t *testing.T) {
	windows := contents()
	for _, n := range []int{200, 400, 1500} {
		windows[fmt.Sprint(n, " states")] = states(n)
	}

	for name, window := range windows {
		var sent [2]int
		for i, isOff := range []bool{false, true} {
			l := newHeldLane(t, isOff)
			l.window(window)
			sent[i] = l.atOnce()
		}
		if sent[0] > sent[1] {
			t.Errorf("%s: %d bytes leave at once, want at most the %d of separate frames", name, sent[0], sent[1])
		}
	}
}

func TestPartsStayWithinTheRoomOnThePath(t *testing.T) {
	const room = 300
	l := newHeldLane(t, false)
	path := l.ends[a].path
	path.InFlight = path.Window + path.Window/8 - room
	l.ends[a].SetPath(l.now, path, true)

	l.window(states(60))
	if f := l.frames[0]; f.Size > room || f.Size < room/2 {
		t.Errorf("the first frame has %d bytes, want %d to %d", f.Size, room/2, room)
	}
}

func TestHostPacketEndsItsFrame(t *testing.T) {
	l := newHeldLane(t, false)
	l.send(a, 10)
	l.rest()

	l.queues[a].packets = []Packet{{l.now, l.packet(a, 10)}}
	l.window(states(24))
	if len(l.frames) != 2 || l.frames[0].Packets > 6 {
		t.Errorf("the frames are %+v, want the host's packet with one part, and then the rest", l.frames)
	}
}

// After a loss, a frame with many packets takes the stream, which costs more than the datagrams of a few parts.
func TestWindowStaysADatagramAfterALoss(t *testing.T) {
	l := newHeldLane(t, false)
	l.lossy[a] = true
	l.window(states(4))
	l.lossy[a] = false
	l.rest()
	if l.ends[a].DatagramStats().Losses == 0 {
		t.Fatal("no loss was noticed")
	}

	l.window(states(24))
	if len(l.frames) != 1 || !l.frames[0].Datagram {
		t.Errorf("the frames are %+v, want one datagram", l.frames)
	}
}

// The parts of large messages must not keep sparse flows from the CPU for longer than a turn.
func TestTurnEndsAFrameWithParts(t *testing.T) {
	l := newHeldLane(t, false)
	l.window([]string{strings.Repeat(states(1)[0], 6)})
	l.rest()

	e := l.ends[a]
	e.cfg.Stopwatch = func() time.Duration { return l.now }
	e.turns.used = turnShare - 1e-9
	l.window(bodies(6, func(i int) string { return strings.Join(states(3 + i)[:3], "") }))
	if l.frames[0].Packets != 2 || e.turns.state != resting {
		t.Errorf("the frames are %+v and the state is %v, want one part and then a rest", l.frames, e.turns.state)
	}
}

// The codec does not encode a part that begins a flow. Its figures then still describe the frame before.
func TestRefusedPartIsNotTimed(t *testing.T) {
	l := newHeldLane(t, false)
	readings := 0
	l.ends[a].cfg.Stopwatch = func() time.Duration {
		readings++
		return l.now
	}

	l.port++
	l.window(states(5))
	if len(l.frames) != 1 || readings != 2 {
		t.Errorf("the stopwatch was read %d times for the frames %+v, want twice for one frame", readings, l.frames)
	}
}
