package keepalive

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

const (
	ping, pong   = "\xc0\x00", "\xd0\x00"
	connack      = "\x20\x02\x00\x00"
	disconnect   = "\xe0\x00"
	puback       = "\x40\x02\x00\x01"
	publish0     = "\x30\x07\x00\x01t\xc0\x00\xd0\x00" // Its payload looks like a ping and an answer.
	publish1     = "\x32\x05\x00\x01t\x00\x01"
	duplicate    = "\x3a\x05\x00\x01t\x00\x01"
	keepalive60  = 60 * time.Second
	v31, v311    = "\x00\x06MQIsdp\x03", "\x00\x04MQTT\x04"
	v5, clientID = "\x00\x04MQTT\x05", "\x00\x02id"
)

func packet(first byte, body string) string {
	return string(binary.AppendUvarint([]byte{first}, uint64(len(body)))) + body
}

var connect = packet(0x10, v311+"\x02\x00\x3c"+clientID)

// send gives c the host's bytes, and returns those that cross.
func send(c *Conn, now time.Duration, text string) string {
	var crossed []byte
	for b := []byte(text); len(b) > 0; {
		var cross []byte
		cross, b = c.FromHost(now, b)
		crossed = append(crossed, cross...)
	}
	return string(crossed)
}

// deliver gives c bytes from the link, and returns what the host gets.
func deliver(c *Conn, now time.Duration, alive bool, text string) string {
	var got []byte
	for b := []byte(text); ; {
		if p := c.Insert(now, alive); p != nil {
			got = append(got, p...)
		} else if len(b) > 0 {
			n := c.ToHost(now, b)
			got, b = append(got, b[:n]...), b[n:]
		} else {
			return string(got)
		}
	}
}

func handshake(connect, connack string) (site, hub *Conn) {
	site, hub = new(New(Client)), new(New(Broker))
	deliver(hub, 0, true, send(site, 0, connect))
	deliver(site, 0, true, send(hub, 0, connack))
	return site, hub
}

func TestHandshakes(t *testing.T) {
	longest := packet(0x10, v311+"\x02\x00\x3c"+string(binary.BigEndian.AppendUint16(nil, maxHandshake-15))+strings.Repeat("x", maxHandshake-15))
	tooLong := packet(0x10, v311+"\x02\x00\x3c"+string(binary.BigEndian.AppendUint16(nil, maxHandshake-14))+strings.Repeat("x", maxHandshake-14))
	connect5 := packet(0x10, v5+"\x02\x00\x3c\x00"+clientID)
	for name, test := range map[string]struct {
		connect, connack string
		local            bool
		silence          time.Duration
	}{
		"3.1":               {packet(0x10, v31+"\x02\x00\x3c"+clientID), connack, true, keepalive60 + longPingSlack},
		"3.1.1":             {connect, connack, true, keepalive60 + longPingSlack},
		"a bridge":          {packet(0x10, "\x00\x04MQTT\x84\x02\x00\x3c"+clientID), connack, true, keepalive60 + longPingSlack},
		"5":                 {connect5, "\x20\x03\x00\x00\x00", true, keepalive60 + longPingSlack},
		"Server Keep Alive": {connect5, "\x20\x06\x00\x00\x03\x13\x00\x0a", true, 10*time.Second + pingSlack},
		"AUTH first":        {connect5, "\xf0\x00\x20\x03\x00\x00\x00", true, keepalive60 + longPingSlack},
		"no keepalive":      {packet(0x10, v311+"\x02\x00\x00"+clientID), connack, true, minSilence},
		"the longest":       {longest, connack, true, keepalive60 + longPingSlack},
		"too long":          {tooLong, connack, false, Never},
		"refused":           {connect, "\x20\x02\x00\x05", false, Never},
		"unanswered":        {connect, "", false, Never},
		"another protocol":  {"CONNECT {}\r\n", connack, false, Never},
		"a bad length":      {"\x10\xff\xff\xff\xff\x01", connack, false, Never},
	} {
		site, hub := handshake(test.connect, test.connack)
		if site.Local() != test.local || hub.Local() != test.local || site.Deadline(true) != test.silence {
			t.Errorf("%s: local at the site: %v, at the hub: %v; first deadline %v", name, site.Local(), hub.Local(), site.Deadline(true))
		}
		if crossed := send(site, 0, ping); (crossed == "") != test.local {
			t.Errorf("%s: %q crossed", name, crossed)
		}
	}
}

func TestPingsLeaveTheStreamAtAnySplit(t *testing.T) {
	const text = ping + publish0 + ping + ping + publish1 + "\xc0\x80\x00" + ping
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		site, _ := handshake(connect, connack)
		crossed := ""
		for rest := text; rest != ""; {
			n := min(1+random.IntN(4), len(rest))
			crossed, rest = crossed+send(site, 0, rest[:n]), rest[n:]
		}
		// A ping with an overlong length is left to the broker.
		if answers := deliver(site, 0, true, ""); crossed != publish0+publish1+"\xc0\x80\x00" || answers != strings.Repeat(pong, 4) {
			t.Fatalf("seed %d: %q crossed, and the client got %q", seed, crossed, answers)
		}
	}
}

func TestAnswerGoesBetweenPackets(t *testing.T) {
	site, _ := handshake(connect, connack)
	got := deliver(site, 0, true, publish0[:4])
	send(site, 0, ping)
	got += deliver(site, 0, true, publish0[4:]+publish0)
	if got != publish0+pong+publish0 {
		t.Errorf("the client got %q", got)
	}
}

func TestAnswersWaitWhileThePeerIsNotAlive(t *testing.T) {
	site, hub := handshake(connect, connack)
	send(site, 0, ping)
	if got := deliver(site, 0, false, ""); got != "" {
		t.Errorf("the client got %q", got)
	}
	if hub.Tick(time.Hour, false) || deliver(hub, time.Hour, false, "") != "" {
		t.Error("the hub acts without its peer")
	}
	hub.Tick(time.Hour, true)
	if deliver(site, 0, true, "") != pong || deliver(hub, time.Hour, true, "") != ping {
		t.Error("the gateways do not resume")
	}
}

func TestEarlyPingCrossesWithItsAnswer(t *testing.T) {
	site, hub := new(New(Client)), new(New(Broker))
	if got := deliver(hub, 0, true, send(site, 0, connect+ping)); got != connect+ping {
		t.Errorf("the broker got %q", got)
	}
	if got := deliver(site, 0, true, send(hub, 0, connack+pong)); got != connack+pong {
		t.Errorf("the client got %q", got)
	}
}

func TestHubPingsTheBroker(t *testing.T) {
	_, hub := handshake(connect, connack)
	hub.PeerHeard(Never)                         // The site has reported no pace.
	deliver(hub, 40*time.Second, true, publish0) // The broker has still been silent for as long.
	at := keepalive60 * 3 / 4
	hub.Tick(at-1, true)
	if deliver(hub, at-1, true, "") != "" {
		t.Error("the ping came early")
	}
	hub.Tick(at, true)
	if deliver(hub, at, true, "") != ping {
		t.Error("no ping")
	}
	if crossed := send(hub, at, publish0+pong+pong); crossed != publish0+pong {
		t.Errorf("%q crossed", crossed)
	}
	if hub.Tick(2*at, true) || deliver(hub, 2*at, true, "") != ping || hub.Tick(2*at+keepalive60-1, true) || !hub.Tick(2*at+keepalive60, true) {
		t.Error("a silent broker does not expire one keepalive after the ping")
	}
}

// The broker's answer waits behind messages for which the link has no room.
func TestHubKeepsPingingWhileAnswersWait(t *testing.T) {
	_, hub := handshake(connect, connack)
	const pings, step = 4, keepalive60 * 3 / 4
	for at := step; at <= pings*step; at += step {
		if hub.Tick(at, true) || deliver(hub, at, true, "") != ping {
			t.Fatalf("no ping at %v", at)
		}
		hub.Excuse(at + time.Second)
	}
	if crossed := send(hub, pings*step, publish0+strings.Repeat(pong, pings+1)); crossed != publish0+pong {
		t.Errorf("%q crossed", crossed)
	}
}

// A ping cannot go out in the middle of a long message, so the broker owes no answer yet.
func TestBrokerIsNotBlamedForAPingThatWaits(t *testing.T) {
	_, hub := handshake(connect, connack)
	var at time.Duration
	for i := range len(publish0) - 1 {
		at += keepalive60
		if deliver(hub, at, true, publish0[i:i+1]) != publish0[i:i+1] || hub.Tick(at, true) {
			t.Fatalf("the connection ended or changed at byte %d", i)
		}
	}
	if hub.Tick(at+keepalive60*3/2-1, true) || !hub.Tick(at+keepalive60*3/2, true) {
		t.Error("the connection does not expire 1.5 keepalives after the message stalled")
	}
}

func TestSilentClientExpiresOnlyIfTheBrokerCannotDecide(t *testing.T) {
	site, _ := handshake(connect, connack)
	send(site, 10*time.Second, ping)
	deliver(site, 50*time.Second, true, publish0)
	if site.Tick(time.Hour, true) {
		t.Error("the gateway decides in the broker's place")
	}
	site.Enforce()
	if site.Tick(160*time.Second-1, true) || !site.Tick(160*time.Second, false) {
		t.Error("the client does not expire 2.5 keepalives after its last bytes")
	}
	site.Excuse(time.Hour)
	if site.Tick(time.Hour, true) {
		t.Error("a client that was held back has expired")
	}
}

func TestInFlightLimit(t *testing.T) {
	for want, packets := range map[int][2]string{
		AssumedLimit: {connect, connack},
		2:            {packet(0x10, v5+"\x02\x00\x3c\x03\x21\x00\x01"+clientID), "\x20\x06\x00\x00\x03\x21\x00\x02"},
	} {
		site, hub := handshake(packets[0], packets[1])
		send(site, 0, publish0+strings.Repeat(publish1, want-1))
		if site.AtLimit() {
			t.Errorf("at the limit of %d too early", want)
		}
		send(site, 0, publish1)
		if !site.AtLimit() {
			t.Errorf("not at the limit of %d", want)
		}
		deliver(site, 0, true, puback)
		if site.AtLimit() {
			t.Error("a PUBACK makes no room")
		}
		send(hub, 0, publish1)
		if hub.AtLimit() != (want == 2) {
			t.Error("the broker is not held to the client's Receive Maximum")
		}
	}
}

func TestResentCountsOnlyImpatience(t *testing.T) {
	site, _ := handshake(connect, connack)
	send(site, 0, duplicate+duplicate)
	if site.Resent() != 0 {
		t.Error("the messages of an earlier connection count")
	}
	send(site, 0, publish1)
	send(site, MinRetry-1, duplicate)
	if site.Resent() != 0 {
		t.Error("they count after a new message")
	}
	send(site, MinRetry, duplicate)
	if site.Resent() != 1 {
		t.Errorf("%d resent", site.Resent())
	}
}

// FuzzConn checks that a connection only loses pings, and that cutting its bytes changes nothing.
func FuzzConn(f *testing.F) {
	f.Add(connect, connack, ping+publish0+ping+disconnect+ping)
	f.Fuzz(func(t *testing.T, connect, connack, text string) {
		whole, hub := handshake(connect, connack)
		if whole.Local() != hub.Local() {
			t.Fatal("the gateways disagree")
		}
		cut, _ := handshake(connect, connack)
		var pieces bytes.Buffer
		for i := range len(text) {
			pieces.WriteString(send(cut, 0, text[i:i+1]))
		}
		crossed := send(whole, 0, text)
		if pieces.String() != crossed {
			t.Fatalf("%q crossed, but %q in pieces", crossed, &pieces)
		}
		if got := deliver(hub, 0, true, crossed); got != crossed {
			t.Fatalf("the broker got %q of %q", got, crossed)
		}
	})
}
