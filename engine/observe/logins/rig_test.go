package logins_test

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/health"
	"sheaf/engine/lane/topics"
	"sheaf/engine/observe/logins"
	"sheaf/parsers"
	"sheaf/parsers/builtin"
	"sheaf/tunnel"
)

// A gateway feeds a table from a real codec, as a lane does.
type gateway struct {
	*aggregate.Lane
	table   logins.Table
	scanner *topics.Scanner
	frame   []byte
}

func (g *gateway) Sending(seg *parsers.Segment, payload []byte, spans []parsers.Span, _ bool) {
	g.table.Observe(&logins.Packet{Direction: tunnel.Sent, Segment: seg, Payload: payload, Spans: spans})
}

func (g *gateway) SendingCopy(seg *parsers.Segment, payload []byte, spans []parsers.Span, decrypted bool) {
	g.Sending(seg, payload, spans, decrypted)
}

func (g *gateway) Received(a *codec.Arrival, literalCost float64) { g.scanner.Add(a, literalCost) }

// A rig is a site with clients and a hub with their broker, 10.2.0.10:1883.
type rig struct {
	t          testing.TB
	now        time.Duration
	site, hub  gateway
	framing    framing
	registry   *parsers.Registry
	ports      int
	serverPort int // serverPort replaces 1883 unless it is zero.
	// These make the packets those of split mode, and end all its streams.
	isSplit, hasLostStreams bool
	holdsFrames             bool
}

func newRig(t testing.TB, f framing) *rig {
	r := &rig{t: t, now: time.Hour, framing: f, registry: builtin.Registry()}
	for _, g := range []*gateway{&r.site, &r.hub} {
		registry := r.registry
		g.table.Init(r.tableConfig())
		g.scanner = topics.NewScanner(new(topics.Counter), registry, nil)
		g.scanner.OnSpans = func(a *codec.Arrival, payload []byte, spans []parsers.Span, more bool) {
			g.table.Observe(&logins.Packet{
				Direction: tunnel.Received, Segment: &a.Segment, Payload: payload, Spans: spans, More: more,
			})
		}
		var err error
		if g.Lane, err = aggregate.NewLane(aggregate.Config{Registry: registry, Observer: g}); err != nil {
			t.Fatal(err)
		}
	}
	return r
}

func (r *rig) tableConfig() logins.Config {
	return logins.Config{
		Registry: r.registry, Clock: func() time.Duration { return r.now }, IsBroker: r.registry.IsServerPort,
		HasStream: func(_, _ netip.AddrPort) bool { return !r.hasLostStreams },
		Translate: func(a netip.Addr) netip.Addr { return a },
	}
}

func (r *rig) carry(s codectest.Segment) {
	from := &r.site
	if s.Down {
		from = &r.hub
	}
	packet := s.Packet()
	if s.Port < 0 {
		binary.BigEndian.PutUint16(packet[20+2*btoi(s.Down):], uint16(-s.Port))
		codectest.FixSum(packet)
	}
	if port := cmp.Or(31883*btoi(r.framing.hasOtherPort), r.serverPort); port != 0 {
		binary.BigEndian.PutUint16(packet[22-2*btoi(s.Down):], uint16(port))
		codectest.FixSum(packet)
	}
	if r.isSplit {
		packet[8] = 0
		codectest.FixIP(packet)
	}
	if err := from.Merger.Add(0, packet); err != nil {
		r.t.Fatal(err)
	}
	if !r.holdsFrames {
		r.flush()
	}
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

func (r *rig) flush() {
	for _, ends := range [][2]*gateway{{&r.site, &r.hub}, {&r.hub, &r.site}} {
		if from, to := ends[0], ends[1]; from.Merger.Pending() > 0 {
			from.frame = from.Merger.Flush(from.frame[:0], 0, aggregate.FlushEnd)
			if _, _, err := to.Expander.Expand(from.frame); err != nil {
				r.t.Fatal(err)
			}
		}
	}
}

func (r *rig) wait(d time.Duration) { r.now += d }

// resume ends an outage of the tunnel.
func (r *rig) resume() {
	r.site.table.Resume(r.now)
	r.hub.table.Resume(r.now)
}

// want checks both gateways' verdicts, each as its answer, text and fix.
func (r *rig) want(patterns ...string) {
	r.t.Helper()
	for name, g := range map[string]*gateway{"site": &r.site, "hub": &r.hub} {
		var got []string
		for _, v := range (health.Reachability{Now: r.now, Logins: g.table.Report(r.now)}).Judge() {
			got = append(got, fmt.Sprint(v.Answer, " ", strings.ReplaceAll(v.Text, ":31883", ":1883"), " | ", v.Fix))
		}
		matches := func(s, pattern string) bool { return regexp.MustCompile("^" + pattern).MatchString(s) }
		if !slices.EqualFunc(got, patterns, matches) || strings.Contains(fmt.Sprint(got), secret) {
			r.t.Errorf("%s:\n got %q\nwant %q", name, got, patterns)
		}
	}
}

// A framing says how hosts put their messages into segments.
type framing struct {
	isWebSocket  bool
	hasOtherPort bool // hasOtherPort moves the broker to port 31883, where parsers recognise MQTT only by its content.
	piece        int  // piece is the size of a client's writes, or 0 for whole messages.
}

var framings = map[string]framing{
	"TCP": {}, "another port": {hasOtherPort: true},
	"TCP in pieces": {piece: 3}, "WebSocket": {isWebSocket: true}, "WebSocket in pieces": {isWebSocket: true, piece: 7},
}

// A side is one host of a connection.
type side struct {
	r *rig
	codectest.Segment
	isFramed bool
}

func (s *side) send(flags uint8, payload string) {
	s.Flags, s.Payload = flags, []byte(payload)
	s.r.carry(s.Segment)
	s.Seq += uint32(len(payload) + btoi(flags&(parsers.FlagSYN|parsers.FlagFIN) != 0))
}

func (s *side) raw(payload string) { s.send(parsers.FlagACK, payload) }
func (s *side) close()             { s.send(parsers.FlagACK|parsers.FlagFIN, "") }
func (s *side) reset()             { s.send(parsers.FlagACK|parsers.FlagRST, "") }

func (s *side) write(message string) {
	size := len(message)
	if s.r.framing.piece > 0 && !s.Down {
		size = s.r.framing.piece
	}
	for b := range slices.Chunk([]byte(message), size) {
		if s.isFramed {
			b = webSocketFrame(b, !s.Down, s.Seq)
		}
		s.raw(string(b))
	}
}

func webSocketFrame(b []byte, isMasked bool, seed uint32) []byte {
	frame := []byte{0x82, byte(len(b))}
	if len(b) > 125 {
		frame = binary.BigEndian.AppendUint16([]byte{0x82, 126}, uint16(len(b)))
	}
	if !isMasked {
		return append(frame, b...)
	}
	key := seed*0x9e3779b1 | 1
	frame[1] |= 0x80
	return parsers.Mask(binary.BigEndian.AppendUint32(frame, key), b, key, 0)
}

type connection struct{ client, broker side }

// dialFrom completes a TCP handshake from 10.1.0.device. A negative port is the port itself.
func (r *rig) dialFrom(device, port int) *connection {
	s := codectest.Segment{Client: device, Port: port, Seq: uint32(r.ports) << 16, Window: 500}
	c := &connection{side{r: r, Segment: s}, side{r: r, Segment: s}}
	c.broker.Down = true
	c.client.send(parsers.FlagSYN, "")
	c.broker.send(parsers.FlagSYN|parsers.FlagACK, "")
	return c
}

func (r *rig) dial(device int) *connection {
	r.ports++
	return r.dialFrom(device, r.ports)
}

// ask sends a CONNECT.
func (r *rig) ask(device int, level byte, id string) *connection {
	c := r.dial(device)
	if r.framing.isWebSocket {
		const fields = "Upgrade: websocket\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n"
		c.client.raw("GET /mqtt HTTP/1.1\r\n" + fields)
		c.broker.raw("HTTP/1.1 101 Switching Protocols\r\n" + fields)
		c.client.isFramed, c.broker.isFramed = true, true
	}
	c.client.write(connect(level, id))
	return c
}

// login is ask with the broker's answer.
func (r *rig) login(device int, level byte, id string, code byte) *connection {
	c := r.ask(device, level, id)
	c.broker.write(connack(level, code))
	if code != 0 {
		c.drop()
	}
	return c
}

// drop lets the broker close the connection, and the client follow.
func (c *connection) drop() {
	c.broker.close()
	c.client.close()
}

func (c *connection) leave() {
	c.client.write(message(0xe0))
	c.drop()
}

const secret = "hunter2"

func message(first byte, parts ...string) string {
	body := strings.Join(parts, "")
	return string(binary.AppendUvarint([]byte{first}, uint64(len(body)))) + body
}

func number(n int) string { return string([]byte{byte(n >> 8), byte(n)}) }

func text(s string) string { return number(len(s)) + s }

// properties returns a list with a user property at level 5, and otherwise nothing.
func properties(level byte) string {
	if level&0x7f != 5 {
		return ""
	}
	return "\x08\x26" + text("k") + text("\u00e4")
}

func connect(level byte, id string) string {
	name := "MQTT"
	if level&0x7f == 3 {
		name = "MQIsdp"
	}
	return message(0x10, text(name), string([]byte{level, 0xc2}), number(60), properties(level), text(id), text(secret), text(secret))
}

func connack(level, code byte) string {
	return message(0x20, string([]byte{0, code}), properties(level))
}

func publish(level byte, topic string, id int) string {
	return message(0x32, text(topic), number(id), properties(level), "21.5")
}

func subscribe(level byte, filter string, id int) string {
	return message(0x82, number(id), properties(level), text(filter), "\x01")
}

func puback(id int, code string) string { return message(0x40, number(id), code) }

func suback(level byte, id int, codes string) string {
	return message(0x90, number(id), properties(level), codes)
}

// clientHello and serverHello are as much of a TLS handshake as a table looks at.
const clientHello, serverHello = "\x16\x03\x01\x00\x06\x01\x00\x00\x02\x03\x03", "\x16\x03\x03\x00\x06\x02\x00\x00\x02\x03\x03"
