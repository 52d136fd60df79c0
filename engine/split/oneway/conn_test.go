package oneway

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// A turn is what one side sends at once, and whether that is one-way.
type turn struct {
	from     side
	text     string
	isOneWay bool
}

func up(text string) turn         { return turn{client, text, false} }
func down(text string) turn       { return turn{server, text, false} }
func oneWayUp(text string) turn   { return turn{client, text, true} }
func oneWayDown(text string) turn { return turn{server, text, true} }

const (
	send       = "SEND\ndestination:/topic/a\n\nhi\x00"
	delivery   = "MESSAGE\ndestination:/topic/a\nsubscription:1\n\nhi\x00"
	publish0   = "\x30\x05\x00\x01thi"
	heartbeat  = "\x08\x00\x00\x00\x00\x00\x00\xce"
	header10   = "AMQP\x00\x01\x00\x00"
	saslHeader = "AMQP\x03\x01\x00\x00"
)

func sendWith(header string) string { return "SEND\ndestination:/topic/a\n" + header + "\n\nhi\x00" }

var logins = map[string][]turn{
	"AMQP":  {up("AMQP\x00\x00\x09\x01"), down(method(0, 10<<16|10, "")), up(method(1, channelOpen, "\x00"))},
	"1.0":   {up(saslHeader), down(saslHeader), up("\x00\x00\x00\x0c\x02\x01\x00\x00\x00\x53\x41\x45"), up(header10), down(header10)},
	"STOMP": {up("CONNECT\naccept-version:1.2\n\n\x00"), down("CONNECTED\nversion:1.2\n\n\x00")},
	"MQTT":  {up(mqttConnect(4)), down("\x20\x02\x00\x00")},
	"MQTT5": {up(mqttConnect(5)), down("\x20\x03\x00\x00\x00")},
}

// scripts are named after their login, and follow it.
var scripts = map[string][]turn{
	"AMQP: messages":            {oneWayUp(publish(1, 0)), oneWayUp(publish(1, 0x0080) + publish(63, 0)), up(publish(64, 0))},
	"AMQP: a write for a frame": {oneWayUp(publishMethod(1, 0)), oneWayUp(contentHeader(1, 0)), up(heartbeat), oneWayUp(body(1))},
	"AMQP: a call in writes":    {oneWayUp(publishMethod(1, 0)), up(contentHeader(1, flagReplyTo)), up(body(1)), oneWayUp(publish(1, 0))},
	"AMQP: confirms":            {up(method(1, confirmSelect, "\x01")), up(publishMethod(1, 0)), up(contentHeader(1, 0)), up(body(1)), oneWayUp(publish(2, 0))},
	"AMQP: a transaction":       {up(method(1, txSelect, "")), up(publish(1, 0))},
	"AMQP: a reopened channel":  {up(method(1, txSelect, "") + consume(1, 0) + method(1, channelOpen, "\x00")), oneWayUp(publish(1, 0)), oneWayDown(deliver(1, 0))},
	"AMQP: mandatory":           {up(publishMethod(1, 1)), up(contentHeader(1, 0) + body(1))},
	"AMQP: interleaved channels": {
		up(method(2, confirmSelect, "\x00") + publishMethod(2, 0)), oneWayUp(publishMethod(1, 0) + contentHeader(1, 0)),
		up(contentHeader(2, 0)), up(body(2)), oneWayUp(body(1)),
	},
	"AMQP: consumers": {
		up(consume(1, flagNoAck) + consume(2, 0x0d) + consume(2, flagNoAck)), oneWayDown(deliver(1, 0)), down(deliver(2, 0)), oneWayUp(publish(2, 0)),
	},
	"AMQP: basic.get":      {oneWayDown(deliver(1, 0)), down(method(1, 60<<16|71, "")), down(contentHeader(1, 0) + body(1))},
	"AMQP: a call":         {down(deliver(1, flagReplyTo|flagCorrelationID)), oneWayUp(publish(1, 0)), up(publish(1, flagCorrelationID))},
	"AMQP: a bare call":    {down(deliver(64, flagReplyTo)), up(publish(1, 0)), oneWayDown(deliver(1, 0))},
	"AMQP: a broken frame": {down(amqpFrame(7, 1, "")), up(publish(1, 0))},
	"AMQP: a short method": {up(method(1, basicConsume, "")), up(publish(1, 0))},

	"1.0: messages": {
		oneWayUp(transfer(data, yes)), oneWayDown(transfer(sections(null, null), "\x56\x01", no, null, null)),
		oneWayUp(transfer(described(descriptorProperties)+data, yes)), oneWayUp(transfer("\x00\x53\x73\x45"+data, yes)),
		oneWayUp(frame10("\x00\x80\x00\x00\x00\x00\x00\x00\x00\x14\xd0" + sized(4, "\x00\x00\x00\x05\x43\x43\xa0\x00\x70\x00\x00\x00\x00\x41") + data)),
	},
	"1.0: unsettled":     {up(transfer(data)), up(transfer(data, no)), up(transfer(data, null, no)), up(transfer(data, "\x56\x00"))},
	"1.0: other frames":  {up(frame10("")), up(frame10(described(0x13, yes))), oneWayUp(transfer(data, yes)), oneWayDown(transfer(data, yes))},
	"1.0: a transaction": {up(transfer(data, yes, no, null, described(0x34, "\xa0\x01x")))},
	"1.0: a call":        {up(transfer(sections("\xa1\x01r", "\x44"), yes)), oneWayDown(transfer(data, yes)), down(transfer(sections(null, "\x44"), yes))},
	"1.0: a bare call":   {up(transfer(sections("\xa1\x01r", null))), down(transfer(data, yes))},
	"1.0: parts":         {up(transfer(data, yes, yes)), up(transfer(data, yes)), oneWayUp(transfer(data, yes)), down(transfer(data, yes))},
	"1.0: aborted":       {up(transfer("", yes, no, null, null, no, yes)), oneWayUp(transfer(data, yes))},
	"1.0: a batch":       {up(frame10(described(descriptorTransfer, "\x43", "\x43", "\xa0\x00", "\x70\x80\x01\x37\x00", yes) + data))},
	"1.0: a symbol":      {up(transfer("\x00\xa3\x14amqp:properties:list\x45", yes)), down(transfer(data, yes))},

	"STOMP: messages":  {oneWayUp(send), oneWayUp(strings.ReplaceAll(send, "\n", "\r\n") + send), up("\n"), oneWayDown(delivery)},
	"STOMP: a length":  {oneWayUp("SEND\ncontent-length:19\ncontent-length:1\n\n\x00SEND\nreceipt:1\n\n\x00\x00\x00"), up(sendWith("receipt:1"))},
	"STOMP: a body":    {oneWayUp("SEND\ndestination:a\n\nreceipt:1\n\n" + strings.Repeat("x", 70000) + "\x00"), up("DISCONNECT\n\n\x00")},
	"STOMP: confirmed": {up(sendWith("receipt:1")), up(sendWith("transaction:t")), oneWayUp(send)},
	"STOMP: auto":      {up("SUBSCRIBE\nid:1\n\n\x00SUBSCRIBE\nack:auto\n\n\x00"), oneWayDown(delivery)},
	"STOMP: client":    {up("SUBSCRIBE\nack:client\n\n\x00SUBSCRIBE\nack:auto\n\n\x00"), down(delivery), oneWayUp(send)},
	"STOMP: a call":    {up(sendWith("reply-to:r\ncorrelation-id:1")), up(sendWith("JMSCorrelationID:1")), oneWayDown(delivery)},
	"STOMP: bare call": {up(sendWith("reply-to:/temp-queue/r")), down(delivery), oneWayUp(send)},
	"STOMP: no length": {up(sendWith("content-length:-1")), up(send)},
	"STOMP: early NUL": {up("SEND\ndestination:a\n\x00" + send), up(send)},

	"MQTT: messages": {oneWayUp(publish0), oneWayDown(publish0 + "\x31" + publish0[1:]), oneWayUp(mqttPacket(0x30, sized(2, "t")+"\x04\x08\x00\x01r"))},
	"MQTT: others":   {up("\x32\x05\x00\x01t\x00\x01"), up("\x34\x05\x00\x01t\x00\x01"), up(publish0 + "\xc0\x00"), down("\x40\x02\x00\x01")},
	"MQTT5: messages": {
		oneWayUp(publish5("")),
		oneWayDown(publish5("\x01\x08\x02\x08\x08\x08\x08\x03\x00\x01\x08\x0b\x88\x08\x23\x08\x08\x26\x00\x01\x08\x00\x01\x09")),
	},
	"MQTT5: a call":      {up(publish5("\x08\x00\x01r\x09\x00\x011")), oneWayDown(publish5("")), down(publish5("\x09\x00\x011"))},
	"MQTT5: a bare call": {up(mqttPacket(0x32, sized(2, "t")+"\x00\x01\x04\x08\x00\x01r")), down(publish5(""))},
	"MQTT5: unknown":     {up(publish5("\x7f")), up(publish5(""))},
}

// hosts has the Conn of each side's gateway.
type hosts struct {
	conns [sides]Conn
	now   time.Duration
}

// write gives bytes to both gateways in pieces of at most size bytes, and reports whether all were one-way.
func (h *hosts) write(from side, text string, size int) (isOneWay bool) {
	isOneWay = true
	for b := range slices.Chunk([]byte(text), size) {
		isOneWay = h.conns[from].Sent(h.now, b) && isOneWay
		h.conns[sides-1-from].Received(h.now, b)
	}
	return isOneWay
}

func play(t *testing.T, name string, turns []turn, size int) *hosts {
	t.Helper()
	h := new(hosts)
	for i, turn := range turns {
		if got := h.write(turn.from, turn.text, size); got != turn.isOneWay {
			t.Errorf("%s, turn %d, %.60q: one-way is %v, want %v", name, i, turn.text, got, turn.isOneWay)
		}
	}
	return h
}

const whole = 1 << 20

func withLogin(name string) []turn {
	login, _, _ := strings.Cut(name, ":")
	return slices.Concat(logins[login], scripts[name])
}

// inWebSocket puts each turn into frames with at most size bytes.
func inWebSocket(turns []turn, size int) []turn {
	framed := []turn{up(upgrade), down(upgraded)}
	for _, turn := range turns {
		var frames strings.Builder
		for b := range slices.Chunk([]byte(turn.text), size) {
			frames.WriteString(wsFrame(0x82, string(b), turn.from))
		}
		turn.text = frames.String()
		framed = append(framed, turn)
	}
	return framed
}

func TestScripts(t *testing.T) {
	for name := range scripts {
		turns := withLogin(name)
		for _, size := range []int{1, 3, 200, whole} {
			if !strings.HasPrefix(name, "MQTT") {
				play(t, fmt.Sprintf("%s, in writes of %d", name, size), turns, size)
			}
			play(t, fmt.Sprintf("%s, in frames of %d", name, size), inWebSocket(turns, size), whole)
			play(t, fmt.Sprintf("%s, in WebSocket and writes of %d", name, size), inWebSocket(turns, whole), size)
		}
	}
}

// The frame with the last byte of a message must ask, because no other may follow.
func TestLastByteOfAnAnsweredMessageIsNotOneWay(t *testing.T) {
	for login, text := range map[string]string{
		"AMQP": publish(1, flagReplyTo), "1.0": transfer(sections("\xa1\x01r", null), yes),
		"STOMP": sendWith("receipt:1"), "MQTT5": publish5("\x08\x00\x01r"),
	} {
		h := play(t, login, inWebSocket(logins[login], whole), whole)
		text = wsFrame(0x82, text, client)
		h.write(client, text[:len(text)-1], whole)
		if h.write(client, text[len(text)-1:], whole) {
			t.Errorf("%s: the last byte is one-way", login)
		}
	}
}

func TestLineEndAfterAFrameIsNoHeartBeat(t *testing.T) {
	turns := append(slices.Clone(logins["STOMP"]), oneWayDown(delivery+"\n"), down("\n"), down("\n"+delivery))
	play(t, "on TCP", turns, whole)
	play(t, "in WebSocket", inWebSocket(turns, whole), whole)
}

func TestConnectionsThatAreNotFollowed(t *testing.T) {
	mqtt := inWebSocket(logins["MQTT"], whole)
	message := up(wsFrame(0x82, publish0, client))
	for name, turns := range map[string][]turn{
		"MQTT on TCP":         {up(mqttConnect(4)), up(publish0)},
		"a PROXY header":      {up("PROXY TCP4 a b 1 2\r\n"), logins["STOMP"][0], up(send)},
		"a missing start":     {up(send), up(send)},
		"AMQP 0-8":            {up("AMQP\x01\x01\x08\x00"), up(publish(1, 0))},
		"a refused upgrade":   {up(upgrade), down("HTTP/1.1 200 OK\r\n\r\n"), mqtt[2], message},
		"a server that opens": {up(upgrade), down(upgraded + wsFrame(0x81, "o", server)), mqtt[2], message},
		"JSON":                inWebSocket([]turn{up("{}"), up(send)}, whole),
		"nested WebSocket":    inWebSocket(slices.Concat(mqtt, []turn{message}), whole),
		"a compressed frame":  slices.Concat(mqtt, []turn{down(wsFrame(0xc2, publish0, server)), message}),
		"a huge frame":        slices.Concat(mqtt, []turn{down("\x82\x7f\xff\xff\xff\xff\xff\xff\xff\xff"), message}),
	} {
		if h := play(t, name, turns, whole); h.conns[client].IsFollowed() || h.conns[server].IsFollowed() {
			t.Errorf("%s is followed", name)
		}
	}
}

func TestWebSocketPingInsideAMessage(t *testing.T) {
	play(t, "a ping between fragments", append(inWebSocket(logins["MQTT"], whole),
		oneWayUp(wsFrame(0x02, publish0[:3], client)), up(wsFrame(0x89, "\xc0\x00", client)),
		oneWayUp(wsFrame(0x80, publish0[3:], client))), whole)
}

// A server reads a message only when its last fragment has arrived, which may be empty.
func TestEmptyLastFragmentIsNotOneWay(t *testing.T) {
	play(t, "a request in fragments", append(inWebSocket(logins["STOMP"], whole),
		up(wsFrame(0x01, sendWith("receipt:1"), client)), up(wsFrame(0x80, "", client)),
		oneWayUp(wsFrame(0x01, send, client)+wsFrame(0x80, "", client))), whole)
}

func TestDoubtAfterACallEnds(t *testing.T) {
	h := play(t, "a call", withLogin("STOMP: bare call"), whole)
	for _, now := range []time.Duration{callTime - 1, callTime} {
		h.now = now
		if got, want := h.write(server, delivery, whole), now == callTime; got != want {
			t.Errorf("%v after the call, one-way is %v, want %v", now, got, want)
		}
	}
}

func TestBoundsOfAHead(t *testing.T) {
	for size, bound := range map[int]int{1: maxPieces, 1000: maxHead, whole: maxHead} {
		for _, length := range []int{bound, bound + 1} {
			h := play(t, "the login", logins["STOMP"], whole)
			frame := "SEND\nx:" + strings.Repeat("y", length-len("SEND\nx:\n\n")) + "\n\n\x00"
			if got, want := h.write(client, frame, size), length == bound; got != want {
				t.Errorf("a head of %d bytes in writes of %d: one-way is %v, want %v", length, size, got, want)
			}
			if ls := h.conns[client].layers; ls != nil && cap(ls.outer.cutters[client].head) > maxIdleHead {
				t.Errorf("a head of %d bytes in writes of %d is kept", length, size)
			}
		}
	}
}

func TestMessagesDoNotAllocate(t *testing.T) {
	for login, text := range map[string]string{
		"AMQP": publish(1, 0), "1.0": transfer(sections(null, null), yes),
		"STOMP": sendWith("content-length:2"), "MQTT5": publish5("\x01\x01"),
	} {
		c := &play(t, login, inWebSocket(logins[login], whole), whole).conns[client]
		b := []byte(wsFrame(0x82, text, client))
		n := testing.AllocsPerRun(10, func() {
			if !c.Sent(0, b[:9]) || !c.Sent(0, b[9:]) {
				t.Errorf("%s: the message is not one-way", login)
			}
		})
		if n > 0 {
			t.Errorf("%s: %v allocations, want none", login, n)
		}
	}
}

// FuzzConn checks that the division of a connection into writes changes nothing for the bytes that follow.
func FuzzConn(f *testing.F) {
	for name := range scripts {
		for _, turns := range [][]turn{withLogin(name), inWebSocket(withLogin(name), whole)} {
			var texts [sides]string
			for _, turn := range turns[:len(turns)-1] {
				texts[turn.from] += turn.text
			}
			last := turns[len(turns)-1]
			if len(texts[client]) < maxHead {
				f.Add(texts[client], texts[server], last.text, last.from == server, uint8(len(name)))
			}
		}
	}
	f.Fuzz(func(t *testing.T, fromClient, fromServer, last string, isServer bool, piece uint8) {
		from := client
		if isServer {
			from = server
		}
		// Smaller pieces of a long head would exceed maxPieces.
		size := int(piece) + 1 + 2*min(max(len(fromClient), len(fromServer)), maxHead)/maxPieces
		var results [2][2]bool
		for i, size := range []int{size, whole} {
			var h hosts
			h.write(client, fromClient, size)
			h.write(server, fromServer, size)
			results[i] = [2]bool{h.write(from, last, whole), h.conns[from].IsFollowed()}
		}
		if results[0] != results[1] {
			t.Errorf("one-way and followed are %v after writes of %d bytes, and %v after whole ones", results[0], size, results[1])
		}
	})
}
