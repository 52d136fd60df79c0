package beat

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/internal/base/wsframe"
)

func bigEndian(width, n int) string {
	return string(binary.BigEndian.AppendUint64(nil, uint64(n))[8-width:])
}

func amqpFrame(frameType, channel int, payload string) string {
	return bigEndian(1, frameType) + bigEndian(2, channel) + bigEndian(4, len(payload)) + payload + "\xce"
}

func amqpMethod(channel, class, method int) string {
	return amqpFrame(methodFrame, channel, bigEndian(2, class)+bigEndian(2, method))
}

func amqpContentHeader(channel, size int) string {
	return amqpFrame(headerFrame, channel, "\x00\x3c\x00\x00"+bigEndian(8, size)+"\x00\x00")
}

func amqp10Frame(channel int, code byte, list string) string {
	return bigEndian(4, 11+len(list)) + "\x02\x00" + bigEndian(2, channel) + "\x00\x53" + string([]byte{code}) + list
}

func list8(fields ...string) string {
	all := strings.Join(fields, "")
	return "\xc0" + bigEndian(1, 1+len(all)) + bigEndian(1, len(fields)) + all
}

func list32(fields ...string) string {
	all := strings.Join(fields, "")
	return "\xd0" + bigEndian(4, 4+len(all)) + bigEndian(4, len(fields)) + all
}

// These are values of AMQP 1.0.
const null, yes, no, zero = "\x40", "\x41", "\x42", "\x43"

// transfer returns a transfer on a channel's link 0, with the fields from "more" on.
func transfer(channel int, fields ...string) string {
	return amqp10Frame(channel, transferCode, list8(append([]string{zero, null, null, null, null}, fields...)...))
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// randomAMQP returns the frames of a message on the nth channel. Some are cut short by the channel's close.
func randomAMQP(r *rand.Rand, n int) []string {
	channel, bodies := 1+n, r.IntN(4)
	frames := []string{amqpMethod(channel, 60, oneOf(r, 40, 50, 60, 71)), amqpContentHeader(channel, bodies*len(amqpBeat))}
	frames = append(frames, slices.Repeat([]string{amqpFrame(bodyFrame, channel, amqpBeat)}, bodies)...)
	if r.IntN(4) == 0 {
		frames = append(frames[:r.IntN(len(frames))], amqpMethod(channel, 20, 40))
	}
	return frames
}

// randomAMQP10 returns the frames of a message on the nth link, in random encodings and with each way to end.
func randomAMQP10(r *rand.Rand, n int) (frames []string) {
	channel := n / 2
	perform := func(code byte, fields ...string) string {
		handle := oneOf(r, "\x52"+bigEndian(1, n%2), "\x70"+bigEndian(4, n%2))
		list := oneOf(r, list8, list32)(append([]string{handle}, fields...)...)
		return amqp10Frame(channel, code, list+strings.Repeat(amqp10Beat, r.IntN(2)*r.IntN(40)))
	}
	transfer := func(fields ...string) string {
		tag := oneOf(r, null, "\xa0\x01\x41", "\xb0\x00\x00\x00\x20"+strings.Repeat(yes, 32))
		return perform(transferCode, append([]string{oneOf(r, null, zero, "\x52\x41"), tag, oneOf(r, null, zero), oneOf(r, null, yes, no)}, fields...)...)
	}
	state := oneOf(r, null, "\x00\x53\x34"+list32("\xa0\x20"+strings.Repeat(yes, 32)))
	set, clear := oneOf(r, yes, "\x56\x01"), oneOf(r, null, no, "\x56\x00")

	for range r.IntN(4) {
		frames = append(frames, oneOf(r, transfer(set), transfer(set, "\x50\x01", state, set, clear, set)))
	}
	return append(frames, oneOf(r, transfer(), transfer(clear), transfer(set, null, state, clear, set), perform(detachCode, set)))
}

// A burst is a host's frames, which only as a whole end between messages.
type burst func(r *rand.Rand, side int) []string

// interleaved mixes the frames of messages on several routes. The first message encloses the others.
func interleaved(message func(*rand.Rand, int) []string) burst {
	return func(r *rand.Rand, _ int) []string {
		frames := message(r, 0)
		for n := 1; len(frames) > 1 && r.IntN(2) == 0 && n < 4; n++ {
			at := 0
			for _, f := range message(r, n) {
				at += 1 + r.IntN(len(frames)-1-at)
				frames = slices.Insert(frames, at, f)
			}
		}
		return frames
	}
}

func single(fromClient, fromServer string) burst {
	return func(_ *rand.Rand, side int) []string { return []string{[2]string{fromClient, fromServer}[side]} }
}

// inWebSocket puts a burst into fragments. If mayEnd is set, the burst may also span several WebSocket messages.
func (b burst) inWebSocket(mayEnd bool) burst {
	return func(r *rand.Rand, side int) (frames []string) {
		opcode := byte(opBinary)
		for rest := strings.Join(b(r, side), ""); rest != ""; {
			n := 1 + r.IntN(min(len(rest), 125))
			f := []byte(frame(side, opcode, rest[:n]))
			rest = rest[n:]
			opcode = opBinary
			if rest != "" && (!mayEnd || r.IntN(2) == 0) {
				f[0] &^= wsframe.FlagFin
				opcode = 0
			}
			frames = append(frames, string(f))
		}
		return frames
	}
}

// inWebSocket returns a sample whose protocol travels in WebSocket frames.
func (s sample) inWebSocket() sample {
	for side, handshake := range [2]string{upgrade, upgraded} {
		s.login[side] = handshake + frame(side, opBinary, s.login[side])
		s.message[side] = frame(side, opBinary, s.message[side])
		s.beat[side] = frame(side, opBinary, s.beat[side])
	}
	return s
}

// withPings returns a sample in which the beats are WebSocket's pings.
func (s sample) withPings() sample {
	s.beat, s.answer = samples["websocket"].beat, samples["websocket"].answer
	return s
}

var longMessages = map[string]struct {
	sample
	burst burst
}{
	"amqp":                {samples["amqp"], interleaved(randomAMQP)},
	"amqp10":              {samples["amqp10"], interleaved(randomAMQP10)},
	"amqp in websocket":   {samples["amqp"].inWebSocket(), interleaved(randomAMQP).inWebSocket(true)},
	"amqp10 in websocket": {samples["amqp10"].inWebSocket(), interleaved(randomAMQP10).inWebSocket(true)},
	"stomp in websocket":  {samples["stomp in websocket"], single("SEND\n\n\n\n\x00", "MESSAGE\n\n\n\x00").inWebSocket(true)},
	"mqtt in websocket":   {samples["mqtt in websocket"], single("\x30\x04abcd", "\x30\x04efgh").inWebSocket(true)},
	"pings around mqtt":   {samples["mqtt in websocket"].withPings(), single("\x30\x04abcd", "\x30\x04efgh").inWebSocket(true)},
	"websocket":           {samples["websocket"], single(`{"up":1}`, `{"down":2}`).inWebSocket(false)},
}

// Hosts go on beating while one of them pauses between the frames of its messages. The other host must get those frames
// in a row, with only the beats that the sender itself has put there, and the beats must stay off the link afterwards.
func TestNothingIsInsertedInsideAMessage(t *testing.T) {
	for name, c := range longMessages {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(20) {
				p := newPair(c.sample)
				p.random = rand.New(rand.NewPCG(seed, 5))
				for range 6 {
					p.idle(4)
					if n := p.idle(2); n != 0 {
						t.Fatalf("seed %d: %d bytes crossed between messages, want 0", seed, n)
					}

					side := p.random.IntN(2)
					before := len(p.ends[1-side].got)
					sent := p.sendSlowly(side, c.burst(p.random, side))
					if got := p.ends[1-side].got[before:]; !bytes.Contains(got, []byte(sent)) {
						t.Fatalf("seed %d: host %d got %q, want in a row %q", seed, 1-side, got, sent)
					}
				}
			}
		})
	}
}

// sendSlowly sends frames with pauses, during which the other host goes on beating and the link may stall. The sender
// beats too, if its protocols allow that. sendSlowly returns the sender's bytes from the first frame to the last.
func (p *pair) sendSlowly(side int, frames []string) (sent string) {
	e := &p.ends[side]
	e.isBusy = true
	for i, f := range frames {
		p.send(side, f)
		sent += f
		for n := p.random.IntN(4); n > 0 && i < len(frames)-1; n-- {
			p.isCut = p.random.IntN(4) == 0
			p.wait(10 * time.Second)
			p.send(1-side, p.beat[1-side])
			mayBeat := e.sent.hasRoom(inner) || (e.sent.cutters[outer].dialect != webSocket) || p.beat[side] == samples["websocket"].beat[side]
			if mayBeat && p.random.IntN(3) > 0 {
				p.send(side, p.beat[side])
				sent += p.beat[side]
			}
		}
	}

	p.isCut = false
	e.isBusy = false
	p.wait(time.Second)
	return sent
}

// A peer that does not promise otherwise takes out its host's heartbeats inside a message too. Only a message that pauses
// for a whole pace may then get a beat, and the host must see no longer silence than without the gateways.
func TestPeerThatTakesHeartbeatsInsideMessages(t *testing.T) {
	body := amqpFrame(bodyFrame, 1, "x")
	for _, pause := range []time.Duration{7400 * time.Millisecond, 7600 * time.Millisecond} {
		p := newPair(samples["amqp"])
		p.ends[server].lacksFlag = true
		p.idle(5)
		p.send(server, amqpMethod(1, 60, 60)+amqpContentHeader(1, 5))
		p.wait(tick)
		before := p.ends[client].beats
		for range 4 {
			p.send(server, body)
			p.wait(pause)
		}
		want := 0
		if pause > p.ends[client].echoes[outer].pace.duration() {
			want = 4
		}
		if got := p.ends[client].beats - before; got != want {
			t.Errorf("with pauses of %v, the client got %d beats inside the message, want %d", pause, got, want)
		}
	}
}

// The gateway repeats no ping inside a message, so it must ask a peer that would take them out there to let them cross.
func TestPingInsideAMessageAsksForTheNext(t *testing.T) {
	p := newPair(samples["websocket"])
	p.idle(5)
	p.send(server, "\x01\x01a")
	p.idle(1)
	if hint := p.ends[client].Hint(); hint&hintFlag == 0 {
		t.Errorf("after a ping between fragments, the hint is %#x, want the flag", hint)
	}
}

// Some hosts watch only the pings. The last repeated one may be almost a pace older than the last one that was taken out.
func TestFragmentsLeaveNoGapBetweenPings(t *testing.T) {
	const fragments = "\x01\x01a\x80\x01b\x01\x01c"
	for age, want := range map[time.Duration]int{time.Second - tick: 0, time.Second: 1} {
		p := newPair(samples["websocket"])
		c := &p.ends[client]
		p.idle(5)
		for p.now-c.echoes[outer].givenAt != age {
			p.wait(tick)
		}
		pings := c.beats
		p.send(server, fragments)
		p.wait(tick)
		if got := c.beats - pings; got != want || !bytes.HasSuffix(c.got, []byte(fragments)) {
			t.Errorf("%v after a ping, two messages in fragments came with %d pings, want %d before them", age, got, want)
		}
	}
}

// isMidMessageAfter reports whether a client's bytes leave a message unfinished.
func isMidMessageAfter(t *testing.T, text string) bool {
	t.Helper()
	f := newFramer(true)
	for b := []byte(text); len(b) > 0; {
		n, _ := f.advance(b)
		b = b[n:]
	}
	if !f.hasRoom(outer) {
		t.Fatalf("%q does not end between frames, want it to", text)
	}
	return f.cutters[outer].isMidMessage
}

// An odd frame is still a unit, because both gateways must stop at the same place.
func TestEndsOfMessages(t *testing.T) {
	publish := amqpHeader + amqpMethod(1, 60, 40)
	more := amqp10Header + transfer(1, yes)
	for _, c := range []struct {
		name, text string
		isMid      bool
	}{
		{"AMQP: an acknowledgement", amqpHeader + amqpMethod(1, 60, 80), false},
		{"AMQP: a method on another channel", publish + amqpMethod(2, 60, 80), true},
		{"AMQP: a body on another channel", publish + amqpContentHeader(1, 1) + amqpFrame(bodyFrame, 2, "x"), true},
		{"AMQP: a body that is too long", publish + amqpContentHeader(1, 1) + amqpFrame(bodyFrame, 1, "xx"), false},
		{"AMQP: the largest body", publish + amqpContentHeader(1, -1) + amqpFrame(bodyFrame, 1, "x"), true},
		{"AMQP: a short content header", publish + amqpFrame(headerFrame, 1, strings.Repeat("x", contentHeaderLen-1)), false},
		{"AMQP 1.0: another session's end", more + amqp10Frame(2, endCode, "\x45"), true},
		{"AMQP 1.0: the session's end", more + amqp10Frame(1, endCode, "\x45"), false},
		{"AMQP 1.0: another link's detach", more + amqp10Frame(1, detachCode, list8("\x52\x01")), true},
		{"AMQP 1.0: a flow", more + amqp10Frame(1, 0x13, list8(zero)), true},
		{"AMQP 1.0: a state that hides the abort", more + transfer(1, yes, null, "\xa0\xa0"+strings.Repeat("x", 0xa0), no, yes), true},
		{"AMQP 1.0: a transfer without a list", amqp10Header + amqp10Frame(1, transferCode, "") + transfer(1), true},
		{"AMQP 1.0: a transfer without a handle", amqp10Header + amqp10Frame(1, transferCode, list8()), true},
		{"AMQP 1.0: a number in the place of a flag", amqp10Header + transfer(1, zero), true},
	} {
		if got := isMidMessageAfter(t, c.text); got != c.isMid {
			t.Errorf("%s: a message is unfinished: %v, want %v", c.name, got, c.isMid)
		}
	}
}

func TestUnfinishedMessagesAreBounded(t *testing.T) {
	for _, count := range []int{maxPartials, maxPartials + 1} {
		var starts, ends string
		for channel := range count {
			starts += transfer(channel, yes)
			ends += transfer(channel)
		}
		if got, want := isMidMessageAfter(t, amqp10Header+starts+ends), count > maxPartials; got != want {
			t.Errorf("after %d interleaved messages, one may be unfinished: %v, want %v", count, got, want)
		}
	}
}

func TestRestOfALongMessageWaitsLessThanThePace(t *testing.T) {
	p := newPair(samples["amqp"])
	p.idle(5)
	p.send(client, amqpMethod(1, 60, 40))
	if got, want := p.ends[client].MaxWait(), 7500*time.Millisecond/4; got != want {
		t.Errorf("between a message's frames, MaxWait = %v, want %v", got, want)
	}
}

func FuzzTransfer(f *testing.F) {
	r := rand.New(rand.NewPCG(1, 6))
	for range 10 {
		f.Add([]byte(randomAMQP10(r, 0)[0][11:]))
	}
	f.Fuzz(func(t *testing.T, list []byte) {
		text := amqp10Header + amqp10Frame(0, transferCode, string(list)) + amqp10Beat
		if got, want := cut(text, true, 7), "message message beat"; got != want {
			t.Errorf("units = %q, want %q", got, want)
		}
	})
}

func TestMessagesAreFollowedWithoutAllocations(t *testing.T) {
	for name, c := range longMessages {
		p := newPair(c.sample)
		data := []byte(strings.Join(c.burst(rand.New(rand.NewPCG(1, 7)), client), ""))
		allocs := testing.AllocsPerRun(10, func() {
			for rest := data; len(rest) > 0; {
				rest = p.ends[client].FromHost(p.now, rest).Rest
			}
		})
		if allocs != 0 {
			t.Errorf("%s: %v allocations, want 0", name, allocs)
		}
	}
}
