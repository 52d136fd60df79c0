package conncore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/split/estimate"
	"sheaf/engine/split/keepalive"
)

// A day is a generated conversation of a client and its server. They log in, send messages and keepalives in arbitrary
// pieces, and stop reading at times. The client then ends its connection behind a backlog, and logs in again.

const (
	dayTick     = 200 * time.Millisecond
	dayInterval = 8 * time.Second // dayInterval is that of the hosts' keepalives.
	// dayTail is how long the second connection idles.
	dayTail = 100 * time.Second
)

// A language has what the hosts of a protocol send. Its arrays are indexed by the sender.
type language struct {
	name                string
	port                uint16
	login, beat, answer [2]string
	message             func(from keepalive.Host, body string) string
	// prefix is how many bytes tell a beat, an answer and a message apart.
	prefix int
}

func both(s string) [2]string { return [2]string{s, s} }

func withLength(s string) string {
	return string(binary.BigEndian.AppendUint32(nil, uint32(len(s)))) + s
}

func mqttPublish(_ keepalive.Host, body string) string {
	return string(binary.AppendUvarint([]byte{0x31}, uint64(3+len(body)))) + "\x00\x01t" + body
}

func stompMessage(from keepalive.Host, body string) string {
	return fmt.Sprintf("%s\ndestination:a\ncontent-length:%d\n\n%s\x00", [...]string{"SEND", "MESSAGE"}[from], len(body), body)
}

func webSocketFrame(from keepalive.Host, first byte, payload string) string {
	frame := []byte{first, byte(min(len(payload), 126))}
	if len(payload) >= 126 {
		frame = binary.BigEndian.AppendUint16(frame, uint16(len(payload)))
	}
	if from == keepalive.Broker {
		return string(frame) + payload
	}

	const key = "\x01\x02\x03\x04"
	frame[1] |= 0x80
	frame = append(frame, key...)
	for i := range len(payload) {
		frame = append(frame, payload[i]^key[i%len(key)])
	}
	return string(frame)
}

// inWebSocket returns a language whose units each have a frame.
func inWebSocket(l language, subprotocol string) language {
	fields := "Upgrade: websocket\r\nSec-WebSocket-Protocol: " + subprotocol + "\r\n\r\n"
	upgrade := [2]string{"GET / HTTP/1.1\r\n" + fields, "HTTP/1.1 101 OK\r\n" + fields}
	for from := range keepalive.Host(2) {
		for _, unit := range []*string{&l.login[from], &l.beat[from], &l.answer[from]} {
			if *unit != "" {
				*unit = webSocketFrame(from, 0x82, *unit)
			}
		}
		l.login[from] = upgrade[from] + l.login[from]
	}

	inner := l.message
	l.message = func(from keepalive.Host, body string) string { return webSocketFrame(from, 0x82, inner(from, body)) }
	l.name += " in WebSocket"
	l.port = 9001
	l.prefix = 2
	return l
}

var languages = func() []language {
	mqtt := language{
		name: "MQTT", port: 1883, login: [2]string{packets["CONNECT"], packets["CONNACK"]}, message: mqttPublish, prefix: 1,
		beat: [2]string{packets["PINGREQ"], ""}, answer: [2]string{"", packets["PINGRESP"]},
	}
	stomp := language{
		name: "STOMP", port: 61613, beat: both("\n"), message: stompMessage, prefix: 1,
		login: [2]string{"STOMP\nheart-beat:8000,8000\n\n\x00", "CONNECTED\nheart-beat:8000,8000\n\n\x00"},
	}
	opaque := language{
		name: "unknown", port: 7000, login: both(packets["BYTES"]), prefix: 1,
		message: func(_ keepalive.Host, body string) string { return "?" + body },
	}
	pings := inWebSocket(opaque, "chat")
	for from := range keepalive.Host(2) {
		pings.beat[from] = webSocketFrame(from, 0x89, "same")
		pings.answer[from] = webSocketFrame(from, 0x8a, "same")
	}

	return []language{mqtt, stomp, opaque, pings, inWebSocket(mqtt, "mqtt"), inWebSocket(stomp, "v12.stomp"), {
		name: "AMQP", port: 5672, beat: both("\x08\x00\x00\x00\x00\x00\x00\xce"), prefix: 1,
		login: [2]string{"AMQP\x00\x00\x09\x01", "\x01\x00\x00" + withLength("\x00\x0a\x00\x0a") + "\xce"},
		message: func(_ keepalive.Host, body string) string {
			header := binary.BigEndian.AppendUint64([]byte("\x00\x3c\x00\x00"), uint64(len(body)))
			return "\x01\x00\x01" + withLength("\x00\x3c\x00\x28\x00\x00\x00\x01a\x00") + "\xce" +
				"\x02\x00\x01" + withLength(string(header)+"\x00\x00") + "\xce\x03\x00\x01" + withLength(body) + "\xce"
		},
	}, {
		name: "AMQP 1.0", port: 5672, beat: both("\x00\x00\x00\x08\x02\x00\x00\x00"), prefix: 4,
		login: both("AMQP\x00\x01\x00\x00\x00\x00\x00\x0c\x02\x00\x00\x00\x00\x53\x10\x45"),
		message: func(_ keepalive.Host, body string) string {
			rest := "\x02\x00\x00\x00\x00\x53\x14\xc0\x02\x01\x43\x00\x53\x75\xb0" + withLength(body)
			return string(binary.BigEndian.AppendUint32(nil, uint32(4+len(rest)))) + rest
		},
	}, {
		name: "NATS", port: 4222, login: [2]string{packets["LOGIN"], packets["INFO"]}, prefix: 2,
		beat: both(packets["PING"]), answer: both(packets["PONG"]),
		message: func(from keepalive.Host, body string) string {
			return fmt.Sprintf("%s %d\r\n%s\r\n", [...]string{"PUB a", "MSG a 1"}[from], len(body), body)
		},
	}}
}()

// A dayPlan has what the hosts of the first connection do.
type dayPlan struct {
	events  []dayEvent
	closeAt time.Duration
	backlog int
	resets  bool
}

// A dayEvent is a message of a host, or else a second in which the host reads nothing.
type dayEvent struct {
	at   time.Duration
	side keepalive.Host
	size int
}

type day struct {
	*world
	language
	plan    dayPlan
	pieces  *rand.Rand
	elapsed time.Duration
	// speakers has the client and the server of both connections.
	speakers [2][2]speaker
	// avoided is the estimate of each end's earlier processes.
	avoided [2]estimate.Volume
}

// A speaker is a host's program, and the part of the driver that outlasts a restart.
type speaker struct {
	hasLoggedIn, isClosing bool
	unsent                 []byte // unsent has what the driver has yet to read, and rest what Write has returned.
	rest                   []byte
	buffer                 []byte // buffer has the bytes of the driver's last read.
	isBlocked              bool
	beatAt, readsAt        time.Duration

	awaited []string // awaited has the other host's login and messages that have not arrived.
	unread  []byte
	heardAt time.Duration

	messages, unanswered int
	longestSilence       time.Duration
}

func newDay(t *testing.T, seed uint64) *day {
	random := rand.New(rand.NewPCG(seed, 0))
	d := &day{
		world:    newWorld(t, time.Duration(random.IntN(2))*2*time.Second),
		language: languages[seed%uint64(len(languages))], pieces: rand.New(rand.NewPCG(seed, 1)),
		plan: dayPlan{closeAt: time.Minute, backlog: random.IntN(3) * 25_000, resets: random.IntN(3) == 0},
	}
	d.serverPort = d.port
	d.onRead = d.read
	d.brokersClose = true
	for range random.IntN(10) {
		at := time.Duration(random.Int64N(int64(45*time.Second/dayTick)))*dayTick + 5*time.Second
		size := []int{0, 5, 200, 3000, 40_000}[random.IntN(5)]
		d.plan.events = append(d.plan.events, dayEvent{at: at, side: keepalive.Host(random.IntN(2)), size: size})
	}
	return d
}

func hostName(conn int, side keepalive.Host) string {
	return [...]string{"client", "broker"}[side] + [...]string{"", "2"}[conn]
}

// find returns a host whose gateway runs and has its connection, or nil.
func (d *day) find(conn int, side keepalive.Host) *scriptedHost {
	i := slices.IndexFunc(d.hosts, func(h *scriptedHost) bool { return h.name == hostName(conn, side) })
	if i < 0 || d.gateways[side].saved != nil {
		return nil
	}
	return d.hosts[i]
}

func (d *day) say(conn int, from keepalive.Host, unit string) {
	s, other := &d.speakers[conn][from], &d.speakers[conn][from.Other()]
	s.unsent = append(s.unsent, unit...)
	other.awaited = append(other.awaited, unit)
}

func (d *day) logIn(conn int, side keepalive.Host) {
	s := &d.speakers[conn][side]
	s.hasLoggedIn = true
	s.beatAt = d.elapsed + dayInterval
	d.say(conn, side, d.login[side])
}

func (d *day) body(size int) string {
	return strings.Repeat(fmt.Sprintf("%05d", d.elapsed/dayTick), size/5)
}

func (d *day) runUntil(end time.Duration) {
	for ; d.elapsed < end; d.elapsed += dayTick {
		d.followPlan()
		for conn := range d.speakers {
			for side := range keepalive.Host(2) {
				d.tick(conn, side)
			}
		}
		d.world.runUntil(d.now + dayTick)
	}
}

func (d *day) followPlan() {
	for _, e := range d.plan.events {
		switch s := &d.speakers[0][e.side]; {
		case e.at != d.elapsed:
		case e.size == 0:
			s.readsAt = e.at + time.Second
		default:
			if !s.hasLoggedIn {
				d.logIn(0, e.side)
			}
			d.say(0, e.side, d.message(e.side, d.body(e.size)))
		}
	}

	client := &d.speakers[0][keepalive.Client]
	if d.elapsed == d.plan.closeAt {
		d.say(0, keepalive.Client, d.message(keepalive.Client, d.body(5+d.plan.backlog)))
		client.isClosing = true
	}
	if h := d.find(0, keepalive.Client); h != nil && client.isClosing {
		h.SawFIN()
		d.step(h)
	}

	for conn, opensAt := range []time.Duration{0, d.plan.closeAt} {
		isDue := d.elapsed >= opensAt && !d.speakers[conn][keepalive.Client].hasLoggedIn
		if isDue && d.gateways[keepalive.Client].saved == nil {
			d.host(hostName(conn, keepalive.Client))
			d.logIn(conn, keepalive.Client)
		}
	}
}

// tick lets a host send its keepalive, and the driver write some of its bytes.
func (d *day) tick(conn int, side keepalive.Host) {
	s := &d.speakers[conn][side]
	hasEnded := conn == 0 && d.elapsed >= d.plan.closeAt
	if s.hasLoggedIn && d.elapsed >= s.beatAt && !hasEnded {
		s.beatAt += dayInterval
		s.unsent = append(s.unsent, d.beat[side]...)
		s.unanswered += min(len(d.beat[side]), len(d.answer[side.Other()]), 1)
	}

	h := d.find(conn, side)
	if h == nil || h.IsAborted() {
		return
	}
	if wasStalled := h.isStalled; wasStalled != (d.elapsed < s.readsAt) {
		h.isStalled = !wasStalled
		h.actions.WakeReader = true // A driver reads again once its write has returned.
		h.deadline = d.now
	}
	if h.InputHasEnded() {
		return
	}

	h.deadline = d.now
	if !s.isBlocked {
		n := len(s.unsent)
		if isWhole := s.isClosing || d.elapsed > d.plan.closeAt+dayInterval; !isWhole && d.pieces.IntN(2) == 0 {
			n = d.pieces.IntN(min(n, 1<<d.pieces.IntN(16)) + 1)
		}
		s.buffer = slices.Clone(s.unsent[:n])
		s.rest = s.buffer
		s.unsent = s.unsent[n:]
	}
	rest, err := h.Write(d.now, s.rest)
	s.rest = rest
	s.isBlocked = err == ErrWouldBlock
	switch {
	case !s.isClosing, s.isBlocked, len(s.unsent) > 0:
	case d.plan.resets:
		h.Reset(d.now)
		h.Close(d.now)
	default:
		h.CloseWrite(d.now)
	}
}

// read checks that a host gets the other one's units in order, with keepalives only between them.
func (d *day) read(h *scriptedHost, b []byte) {
	conn := strings.Count(h.name, "2")
	s, from := &d.speakers[conn][h.side], h.side.Other()
	if s.heardAt != 0 {
		s.longestSilence = max(s.longestSilence, d.elapsed-s.heardAt)
	}
	s.heardAt = d.elapsed
	if d.isDamaged {
		return
	}

	s.unread = append(s.unread, b...)
	begins := func(unit string) bool { return unit != "" && bytes.HasPrefix(s.unread, []byte(unit[:d.prefix])) }
	for len(s.unread) >= d.prefix {
		var unit string
		switch isInSession := s.messages > 0; {
		case isInSession && begins(d.beat[from]):
			unit = d.beat[from]
		case isInSession && begins(d.answer[from]):
			unit = d.answer[from]
		case len(s.awaited) > 0:
			unit = s.awaited[0]
		default:
			d.t.Fatalf("%s at %v: %s gets %.40q, want nothing", d.name, d.elapsed, h.name, s.unread)
		}
		if len(s.unread) < len(unit) {
			return
		}
		d.take(conn, h, unit)
	}
}

// take removes a complete unit from what a host has read.
func (d *day) take(conn int, h *scriptedHost, unit string) {
	s, from := &d.speakers[conn][h.side], h.side.Other()
	got := string(s.unread[:len(unit)])
	s.unread = s.unread[len(unit):]
	if missing := len(d.speakers[0][keepalive.Broker].awaited); h.name == "broker2" && missing > 0 {
		d.t.Fatalf("%s at %v: the second connection has overtaken %d messages of the first", d.name, d.elapsed, missing)
	}

	switch {
	case unit == d.beat[from]:
		if !s.isClosing {
			s.unsent = append(s.unsent, d.answer[h.side]...)
		}
	case unit == d.answer[from]:
		s.unanswered--
		if s.unanswered < 0 {
			d.t.Fatalf("%s at %v: %s gets an answer without a ping", d.name, d.elapsed, h.name)
		}
	case got != unit:
		d.t.Fatalf("%s at %v: %s gets %.60q, want %.60q", d.name, d.elapsed, h.name, got, unit)
	default:
		s.awaited = s.awaited[1:]
		s.messages++
		if !s.hasLoggedIn {
			d.logIn(conn, h.side)
		}
	}
}

// stop ends a gateway's process. Its driver keeps the rest of each blocked write, and reuses that write's buffer.
func (d *day) stop(side keepalive.Host) {
	for conn := range d.speakers {
		if h := d.find(conn, side); h != nil {
			s := &d.speakers[conn][side]
			h.OwnPending()
			s.rest = slices.Clone(s.rest)
			clear(s.buffer)
		}
	}
	d.avoided[side].Add(d.gateways[side].Tally.Bytes())
	d.save(side)
}

// restart restarts one gateway, or both. Only then can the world's clock begin again, as that of a new process does.
func (d *day) restart(sides []keepalive.Host, pause time.Duration) {
	d.t.Logf("%v: gateways %v restart, and pause for %v", d.elapsed, sides, pause)
	for _, side := range sides {
		d.stop(side)
	}
	d.runUntil(d.elapsed + pause)
	if len(sides) == 2 {
		d.now = time.Millisecond
	}
	for _, side := range sides {
		d.restore(side)
	}
}

// A dayResult is what a restart must not change.
type dayResult struct {
	messages, missing [2][2]int
	// ends lists the ends of file and the resets that the hosts have got.
	ends string
	// lateCrossings counts the keepalives that have crossed the link in the last half minute.
	lateCrossings uint64
}

func (d *day) crossings() (n uint64) {
	for _, count := range d.gateways[keepalive.Client].Counts.Crossed {
		n += count
	}
	return n
}

func (d *day) finish() (r dayResult) {
	end := d.plan.closeAt + dayTail
	d.runUntil(end - 30*time.Second)
	before := d.crossings()
	d.runUntil(end)
	r.lateCrossings = d.crossings() - before

	for conn, pair := range d.speakers {
		for side, s := range pair {
			r.messages[conn][side] = s.messages
			r.missing[conn][side] = len(s.awaited)
		}
	}
	var ends []string
	for _, line := range d.log {
		_, event, _ := strings.Cut(line, " ")
		ends = append(ends, event)
	}
	slices.Sort(ends)
	r.ends = strings.Join(ends, ", ")
	for side := range d.gateways {
		d.avoided[side].Add(d.gateways[side].Tally.Bytes())
	}
	return r
}

func TestRestartChangesNothingForTheHosts(t *testing.T) {
	seeds := uint64(900)
	if testing.Short() {
		seeds = 180
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { compareDays(t, seed) })
	}
}

func compareDays(t *testing.T, seed uint64) {
	plain := newDay(t, seed)
	want := plain.finish()

	d := newDay(t, seed)
	random := rand.New(rand.NewPCG(seed, 2))
	// Most restarts fall just after something has happened.
	busy := []time.Duration{0, d.plan.closeAt, d.plan.closeAt, 4 * dayInterval, 5 * dayInterval, d.plan.closeAt + 3*dayInterval}
	for _, e := range d.plan.events {
		busy = append(busy, e.at)
	}
	slices.Sort(busy)
	var paused time.Duration
	for _, at := range busy {
		if random.IntN(3) > 0 || at < d.elapsed {
			continue
		}
		d.runUntil(at + time.Duration(random.IntN(8))*dayTick)
		pause := time.Duration(random.IntN(3)) * time.Second
		paused = max(paused, pause)
		d.restart([][]keepalive.Host{{keepalive.Client}, {keepalive.Broker}, {keepalive.Client, keepalive.Broker}}[random.IntN(3)], pause)
	}

	if got := d.finish(); got != want {
		t.Errorf("%s: with restarts, the hosts get\n%+v, want\n%+v", d.name, got, want)
	}
	for side := range keepalive.Host(2) {
		d.checkKeepalives(side, paused)
		got, want := float64(d.avoided[side].Sum()), float64(plain.avoided[side].Sum())
		if got < want*0.8-1000 || got > want*1.2+1000 {
			t.Errorf("%s: gateway %d estimates %.0f bytes with restarts, and %.0f without", d.name, side, got, want)
		}
	}
}

// checkKeepalives checks that the hosts at one end have got their answers, and have not timed out.
func (d *day) checkKeepalives(side keepalive.Host, pause time.Duration) {
	hearsKeepalives := d.beat[side.Other()] != "" || d.answer[side.Other()] != ""
	for conn := range d.speakers {
		s := &d.speakers[conn][side]
		if limit := dayInterval*3/2 + pause; hearsKeepalives && s.longestSilence > limit {
			d.t.Errorf("%s: %s has heard nothing for %v, want at most %v", d.name, hostName(conn, side), s.longestSilence, limit)
		}
		// The end of the connection, or of the day, may cut the last answer off.
		if s.unanswered > 1 {
			d.t.Errorf("%s: %s lacks %d answers", d.name, hostName(conn, side), s.unanswered)
		}
	}
}
