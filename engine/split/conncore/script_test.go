package conncore

import (
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/split/hold"
	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
	"sheaf/parsers/builtin"
)

// A script has one line for each event, such as "1s client sends PUBLISH". The lines with "gets" are
// the expected ones, and must list all that the hosts get. The others are carried out:
//
//	HOST sends PACKET...   see packets; the first one opens the connection
//	HOST closes, resets
//	HOST pauses, resumes   it closes and opens its receive window
//	HOST stalls            the driver takes no more bytes for it, until it resumes
//	HOST is displaced      a new connection needs its ports
//	HOST overflows         it drops all bytes with its window open, and answers only TCP keepalives
//	HOST dies              it acknowledges nothing any more
//	HOST connects          it opens the connection without sending
//	HOST loses its gateway which stops
//	HOST restarts          its gateway saves its state, and the next process restores it at once
//	HOST saves, restores   the same with a pause, during which that gateway's hosts do nothing
//	HOST flushes           its gateway does, as in a drain or a probe
//	link fails, returns    frames wait meanwhile
//	end
//
// The hosts are client and broker, and for further connections client2, broker2 and so on. A broker answers
// pings by itself. The link takes 100 ms in each direction, and a gateway answers a request at once.

const (
	delay = 100 * time.Millisecond
	start = time.Hour // start is the clock's reading at a script's time 0.
)

var packets = map[string]string{
	"CONNECT":    "\x10\x0e\x00\x04MQTT\x04\x02\x00\x08\x00\x02id", // The keepalive is 8 s.
	"CONNECT0":   "\x10\x0e\x00\x04MQTT\x04\x02\x00\x00\x00\x02id", // There is no keepalive.
	"CONNACK":    "\x20\x02\x00\x00",
	"PUBLISH":    "\x30\x04\x00\x01tx",
	"PUBACK":     "\x40\x02\x00\x01",
	"PINGREQ":    "\xc0\x00",
	"PINGRESP":   "\xd0\x00",
	"DISCONNECT": "\xe0\x00",
	"BYTES":      "\x00\xfe\x03\x00\x01x",
	"STOMP":      "STOMP\nheart-beat:20000,20000\n\n\x00",
	"CONNECTED":  "CONNECTED\nversion:1.2\n\n\x00",
	"MESSAGE":    "MESSAGE\ndestination:a\nmessage-id:1\n\nx\x00",
	"SEND":       "SEND\ndestination:a\n\nx\x00",
	"RECEIPT":    "RECEIPT\nreceipt-id:1\n\n\x00",
	"INFO":       "INFO {}\r\n",
	"LOGIN":      "CONNECT {}\r\n",
	"PING":       "PING\r\n",
	"PONG":       "PONG\r\n",
	"LEAF":       "LS+ a\r\n",
	"EOL":        "\r\n",
	"HELLO":      "\x16\x03\x01\x00\x01\x01", // A TLS handshake begins.
}

// A world is two gateways and their hosts, without goroutines.
type world struct {
	t        *testing.T
	now      time.Duration
	gateways [2]gateway // gateways is indexed by the side of its hosts.
	hosts    []*scriptedHost
	isDown   bool
	// serverPort is the port to which new clients connect.
	serverPort uint16
	// isUnmapped is set while a NAT has forgotten the tunnel. The listener's frames then wait for the initiator's next one.
	isUnmapped bool
	// brokersClose makes each broker close when it gets its end of file.
	brokersClose bool
	log          []string
	// isDamaged is set once a gateway has restored a damaged state, after which the hosts may get anything.
	isDamaged bool
	// onRead takes the hosts' bytes in a world without a script.
	onRead func(h *scriptedHost, b []byte)
}

type gateway struct {
	Link
	written, decoded uint64
	owesAnswer       bool
	arriving         []frame
	budget           *stream.Budget
	// saved is the encoded state while the gateway is between two processes.
	saved []byte
}

type frame struct {
	at       time.Duration
	segments [][]byte
	acked    uint64
	asks     bool
}

// A scriptedHost is a host together with the driver of its connection.
type scriptedHost struct {
	*Conn
	name      string
	deadline  time.Duration
	state     HostState
	isPaused  bool
	isDead    bool
	hasEOF    bool
	isStalled bool
	unread    []string // unread has what a paused host has been written.
}

func newWorld(t *testing.T, window time.Duration) *world {
	w := &world{t: t, now: start, serverPort: 1883}
	settings := Settings{Policy: hold.NewPolicy(hold.Settings{Window: window}, builtin.Registry())}
	for i := range w.gateways {
		w.gateways[i].budget = newBudget(ampleMemory)
		session := stream.NewSession(w.gateways[i].budget, 0)
		session.Resume(start)
		w.gateways[i].Link = Link{Session: session, Settings: func() Settings { return settings }, Agreed: true, Heartbeat: time.Minute}
	}
	return w
}

func runScript(t *testing.T, window time.Duration, script string) {
	w := newWorld(t, window)
	var want []string
	for line := range strings.Lines(script) {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		at, err := time.ParseDuration(words[0])
		if err != nil {
			t.Fatal(err)
		}
		w.runUntil(start + at)
		want = append(want, strings.Join(words, " "))
		if !slices.Contains(words, "gets") {
			w.note(strings.Join(words[1:], " "))
			w.act(words[1], words[2:])
		}
	}
	if !slices.Equal(w.log, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(w.log, "\n"), strings.Join(want, "\n"))
	}
}

func (w *world) note(event string) { w.log = append(w.log, fmt.Sprint(w.now-start, " ", event)) }

func (w *world) act(who string, what []string) {
	switch who {
	case "end":
		return
	case "link":
		w.isDown = what[0] == "fails"
		return
	}
	h := w.host(who)
	h.deadline = w.now
	switch what[0] {
	case "sends":
		for _, name := range what[1:] {
			w.send(h, name)
		}
	case "closes":
		h.CloseWrite(w.now)
	case "resets":
		h.Reset(w.now)
	case "loses":
		h.Stop(w.now, h.PeerHasMore(0))
	case "restarts":
		w.save(h.side)
		w.restore(h.side)
	case "saves":
		w.save(h.side)
	case "restores":
		w.restore(h.side)
	case "connects":
	case "flushes":
		h.link.Session.Flush(w.now)
	case "is":
		h.Displace()
	case "stalls":
		h.isStalled = true
	case "pauses":
		h.isPaused = true
	case "overflows", "dies":
		h.isPaused, h.state.Retransmits, h.isDead = true, true, what[0] == "dies"
	case "resumes":
		h.isPaused, h.isStalled, h.state = false, false, HostState{}
		h.stream.Notify()
		for _, text := range h.unread {
			w.give(h, text)
		}
		h.unread = nil
	default:
		w.t.Fatalf("unknown event %q", what)
	}
}

func (w *world) send(h *scriptedHost, name string) {
	if _, err := h.Write(w.now, []byte(packets[name])); err != nil {
		w.t.Fatalf("%s: writing a packet: %v", h.name, err)
	}
}

// host returns the host of that name, or else a new client.
func (w *world) host(name string) *scriptedHost {
	if i := slices.IndexFunc(w.hosts, func(h *scriptedHost) bool { return h.name == name }); i >= 0 {
		return w.hosts[i]
	}
	key := stream.Key{
		Local:  netip.MustParseAddrPort("10.1.0.7:1" + strings.TrimPrefix(name, "client")),
		Remote: netip.AddrPortFrom(netip.MustParseAddr("10.2.0.10"), w.serverPort),
	}
	s, err := w.gateways[keepalive.Client].Session.Open(w.now, key, stream.Delivery{})
	if err != nil {
		w.t.Fatal(err)
	}
	return w.addHost(name, s, keepalive.Client)
}

func (w *world) addHost(name string, s *stream.Stream, side keepalive.Host) *scriptedHost {
	h := &scriptedHost{name: name}
	h.Conn = New(w.now, &w.gateways[side].Link, s, side, func() { h.deadline = w.now })
	w.hosts = append(w.hosts, h)
	return h
}

// runUntil does all that is due, earliest first.
func (w *world) runUntil(end time.Duration) {
	for {
		next, do := stream.Never, func() {}
		offer := func(at time.Duration, f func()) {
			if max(at, w.now) < next {
				next, do = max(at, w.now), f
			}
		}
		for _, h := range w.hosts {
			if w.gateways[h.side].saved == nil {
				offer(h.deadline, func() { w.step(h) })
			}
		}
		for side := range keepalive.Host(2) {
			if !w.hasEpoch() {
				break
			}
			g := &w.gateways[side]
			g.Session.SetHeartbeat(g.HeartbeatInterval())
			isReachable := !w.isDown && (g.IsListener || !w.isUnmapped)
			if len(g.arriving) > 0 && isReachable {
				offer(g.arriving[0].at, func() { w.receiveFrame(side) })
			}
			due := g.Session.Deadline()
			if g.owesAnswer {
				due = w.now
			}
			offer(due, func() { w.sendFrame(side) })
		}
		w.now = min(next, end)
		if next > end {
			return
		}
		do()
	}
}

func (w *world) step(h *scriptedHost) {
	if h.NeedsHostState(w.now) {
		h.HostReported(w.now, h.state)
	}
	h.deadline = stream.Never
	a := h.Step(w.now)
	h.deadline = min(h.deadline, a.Deadline)
	if a.SendKeepalive && !h.isDead {
		h.state.Segments++
	}
	if a.ResetHost {
		w.note(h.name + " gets RESET")
	}
	for b := make([]byte, 100); a.WakeReader && !h.hasEOF && !h.isStalled; {
		h.deadline = w.now
		n, err := h.Read(w.now, b)
		switch err {
		case nil:
			if w.onRead != nil {
				w.onRead(h, b[:n])
				continue
			}
			w.give(h, describe(b[:n]))
		case io.EOF:
			h.hasEOF = true
			w.give(h, "EOF")
		default:
			return
		}
	}
}

func describe(b []byte) string {
	var pairs []string
	for name, packet := range packets {
		pairs = append(pairs, packet, " "+name)
	}
	pairs = append(pairs, "\n", " BEAT") // A gateway's own heart-beat of STOMP differs from the hosts'.
	return strings.NewReplacer(pairs...).Replace(string(b))[1:]
}

func (w *world) give(h *scriptedHost, text string) {
	if h.isPaused {
		h.unread = append(h.unread, text)
		h.state.Unacknowledged++
		return
	}
	w.note(h.name + " gets " + text)
	if text == "PINGREQ" {
		w.send(h, "PINGRESP")
	}
	if text == "EOF" && h.side == keepalive.Broker && w.brokersClose {
		h.CloseWrite(w.now)
	}
}

func (w *world) sendFrame(from keepalive.Host) {
	g, peer := &w.gateways[from], &w.gateways[1-from]
	w.isUnmapped = w.isUnmapped && g.IsListener
	g.written++
	f := frame{at: w.now + delay, acked: g.decoded}
	for b := g.Session.Next(nil, w.now, g.written, false); b != nil; b = g.Session.Next(nil, w.now, g.written, false) {
		f.segments = append(f.segments, b)
	}
	f.asks = g.Session.Flushed(w.now, g.written, 10, g.owesAnswer)
	g.owesAnswer = false
	peer.arriving = append(peer.arriving, f)
}

func (w *world) receiveFrame(side keepalive.Host) {
	g := &w.gateways[side]
	f := g.arriving[0]
	g.arriving, g.owesAnswer = g.arriving[1:], g.owesAnswer || f.asks
	g.decoded++
	revives := g.Heard(w.now, f.acked, 2*delay)
	for _, h := range w.hosts {
		if revives && h.side == side {
			h.Revive()
			h.deadline = w.now
		}
	}
	for _, b := range f.segments {
		var segment stream.Segment
		segment.Parse(b)
		s, err := g.Session.Receive(w.now, &segment, true)
		if err != nil {
			w.t.Fatal(err)
		}
		if s != nil {
			w.addHost("broker"+fmt.Sprint(s.Key().Remote.Port())[1:], s, side)
			s.Connect(w.now, stream.Delivery{})
		}
	}
}
