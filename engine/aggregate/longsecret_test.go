package aggregate

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/aggregate/seal/sealtest"
	"sheaf/parsers"
	"sheaf/parsers/parsertest"
)

// maxRepeatBytes is the most that a frame with a repeated login takes, apart from a few bytes for each segment.
const maxRepeatBytes = 100

func randomToken(seed byte, n int) string {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{seed}).Read(b)
	return base64.RawURLEncoding.EncodeToString(b)[:n]
}

func segmentsOf(s string, size int) (pieces []string) {
	for piece := range slices.Chunk([]byte(s), size) {
		pieces = append(pieces, string(piece))
	}
	return pieces
}

// logIn returns the packets of one of a device's connections.
func logIn(connection int, token string, size int) [][]byte {
	return (&dialler{Client: 1, Port: connection, port: 1883}).dial(segmentsOf(mqttLogin("meter", "user", token), size)...)
}

func longLoginSamples(token string) []parsertest.LoginSample {
	rabbit := loginSample("AMQP 1.0 token of RabbitMQ")
	rabbit.Login = parsertest.AMQP10Request("/auth/tokens", token)
	inWebSocket := loginSample("MQTT in WebSocket")
	inWebSocket.Login = parsertest.MaskedFrame(mqttLogin("meter", "user", token))
	samples := []parsertest.LoginSample{
		rabbit, inWebSocket,
		{Name: "MQTT", Port: 1883, Login: mqttLogin("meter", "user", token)},
		{Name: "MQTT on another port", Port: 7000, Login: mqttLogin("meter", "user", token)},
		{Name: "MQTT token as user", Port: 1883, Login: mqttLogin("meter", token, "")},
		{Name: "MQTT after PROXY", Port: 1883, Login: parsertest.ProxyHeaders(1)[0] + mqttLogin("meter", "user", token)},
		{Name: "Redis", Port: 6379, Login: fmt.Sprintf("*2\r\n$4\r\nAUTH\r\n$%d\r\n%s\r\n", len(token), token)},
	}
	for _, name := range []string{"NATS token", "STOMP", "WebSocket query", "WebSocket field"} {
		s := loginSample(name)
		s.Login = strings.Replace(s.Login, rightSecret, token, 1)
		samples = append(samples, s)
	}
	return samples
}

func TestLongSecretCrossesOnce(t *testing.T) {
	jwt := "eyJhbGciOiJSUzI1NiJ9.eyJ" + randomToken(1, 1200) + "." + randomToken(2, 342)
	for _, token := range []string{jwt, randomToken(1, 3000), randomToken(1, maxLoginBytes-200)} {
		for _, s := range longLoginSamples(token) {
			if s.Name == "STOMP" && len(s.Login) > 4<<10 { // Its parser gives up there.
				continue
			}
			for size, isSplit := range map[int]bool{536: false, 1400: true} {
				p := newPair(t, Config{})
				pieces := append([]string{s.Greeting}, segmentsOf(s.Login, size)...)
				got := 0
				for connection := range 2 {
					got = p.sendFrame((&dialler{Client: 1, Port: connection, port: s.Port, isSplit: isSplit}).dial(pieces...)...)
				}
				if want := maxRepeatBytes + 4*len(pieces); got > want {
					t.Errorf("%s, %d bytes in segments of %d: the second login takes %d bytes, want at most %d", s.Name, len(token), size, got, want)
				}
			}
		}
	}
}

func TestLongDecryptedSecretCrossesOnce(t *testing.T) {
	login := mqttLogin("meter", "user", randomToken(1, 3000))
	for recordSize, header := range map[int]string{len(login): "", 500: "", 1000: parsertest.ProxyHeaders(1)[2]} {
		l := newTLSLane(t, Config{}, 4)
		var sizes [2]int
		for i := range sizes {
			before := l.bytes[sealtest.Client]
			l.pass(1, l.decrypted(byte(i+1), segmentsOf(header+login, recordSize)...).Segments(true, true))
			sizes[i] = l.bytes[sealtest.Client] - before
		}
		if saved := sizes[0] - sizes[1]; saved < 2000 {
			t.Errorf("records of %d bytes: the connections take %v bytes, want the token only in the first", recordSize, sizes)
		}
	}
}

// The neighbour has the device's address, as behind a NAT, and knows its user name.
func TestRightPieceOfAGuessShortensNothing(t *testing.T) {
	const size = 20
	right, wrong := randomToken(1, 70), randomToken(2, 70)
	guess := logIn(2, right, size)
	first := size - (len(mqttLogin("meter", "user", right))-len(right))%size // This is the length of the first piece.

	for name, token := range map[string]string{
		"the first piece":        right[:first] + wrong[first:],
		"a piece in between":     wrong[:first] + right[first:first+size] + wrong[first+size:],
		"all but the last":       right[:69] + "!",
		"all but the first":      "!" + right[1:],
		"without the last piece": right,
	} {
		for _, perFrame := range []int{1, 2, len(guess)} {
			packets := guess
			if token == right {
				packets = guess[:len(guess)-1]
			}

			var frames [2][]byte
			for i, token := range []string{token, wrong} {
				p := newPair(t, Config{})
				p.sendFrame(logIn(1, token, size)...)
				for part := range slices.Chunk(packets, perFrame) {
					p.sendFrame(part...)
					frames[i] = append(frames[i], p.frame...)
				}
			}
			if !bytes.Equal(frames[0], frames[1]) {
				t.Errorf("%s, %d packets in a frame: the guess takes %d bytes, and a wrong one %d", name, perFrame, len(frames[0]), len(frames[1]))
			}
		}
	}
}

func TestOnlyTheSameAccountRepeatsALongSecret(t *testing.T) {
	token := randomToken(1, 3000)
	for name, test := range map[string]struct {
		second dialler
		user   string
	}{
		"another user":    {dialler{Client: 1, Port: 1, port: 1883}, "resu"},
		"another server":  {dialler{Client: 1, Port: 1, port: 1884}, "user"},
		"another address": {dialler{Client: 2, port: 1883}, "user"},
	} {
		p := newPair(t, Config{})
		p.sendFrame(logIn(0, token, 1400)...)
		if got := p.sendFrame(test.second.dial(segmentsOf(mqttLogin("meter", test.user, token), 1400)...)...); got < len(token)*3/4 {
			t.Errorf("%s: the login takes %d bytes, which is less than its token", name, got)
		}
	}
}

func TestTokensThatAlternateCrossOnce(t *testing.T) {
	p := newPair(t, Config{})
	for connection := range 8 {
		got := p.sendFrame(logIn(connection, randomToken(byte(connection%4), 3000), 1400)...)
		if isRepeat := got <= maxRepeatBytes; isRepeat != (connection >= 4) {
			t.Errorf("login %d of four tokens takes %d bytes", connection+1, got)
		}
	}
}

func TestSecretBeyondTheBoundCrossesAgain(t *testing.T) {
	const size = 1024
	overhead := len(mqttLogin("meter", "user", strings.Repeat("a", maxLoginBytes))) - maxLoginBytes
	for length, want := range map[int]bool{maxLoginBytes + size: true, maxLoginBytes + size + 1: false} {
		p := newPair(t, Config{})
		token := randomToken(1, length-overhead)
		p.sendFrame(logIn(0, token, size)...)
		if got := p.sendFrame(logIn(1, token, size)...); (got < size) != want {
			t.Errorf("a second login of %d bytes takes %d, want a repeat: %t", length, got, want)
		}
	}
}

func TestOnlyTheNewestLongLoginsAreKept(t *testing.T) {
	password := strings.Repeat("z", 2*longLoginBytes)
	for _, n := range []int{maxLongLogins, maxLongLogins + 1} {
		m := newMerger(t, Config{})
		for connection := range n {
			markedBytes(t, m, logIn(connection, password, longLoginBytes+100)[:2]...)
		}

		kept := 0
		for _, f := range m.flows.all {
			kept += b2i(len(f.logins.begun.bytes) > 0)
		}
		rest := markedBytes(t, m, logIn(0, password, longLoginBytes+100)[2])[0]
		if kept != maxLongLogins || len(rest) < longLoginBytes-100 {
			t.Errorf("%d of %d long logins are kept, and %d bytes of the oldest one's rest are secret", kept, n, len(rest))
		}
	}
}

func TestFrameWaitsForTheRestOfASecret(t *testing.T) {
	const now = time.Second
	packets := logIn(0, randomToken(1, 3000), 1400)
	for window, wait := range map[time.Duration]time.Duration{0: 25 * time.Millisecond, time.Minute: 25 * time.Millisecond, -1: 0} {
		m := newMerger(t, Config{Window: window})
		markedBytes(t, m, packets[0])
		for i, b := range packets[1:] {
			want := now + wait
			isLast := i == len(packets)-2
			if isLast {
				want = now
			}

			add(t, m, now, b)
			if at, _, _ := m.Deadline(); at != want || m.Fills(1000) != isLast {
				t.Errorf("window %v, segment %d: the frame is due at %v, want %v; it is full: %t", window, i+1, at, want, m.Fills(1000))
			}
		}
	}
}

func TestSecretsExceedAFramesLimitWithinABound(t *testing.T) {
	const limit = 1000
	m := newMerger(t, Config{})
	for connection := 0; m.Content() < limit+maxLoginBytes; connection++ {
		if m.Fills(limit) {
			t.Fatalf("the frame is full at %d bytes, although its secrets are unfinished", m.Content())
		}
		add(t, m, 0, logIn(connection, randomToken(1, 3000), 1400)[1])
	}
	if !m.Fills(limit) {
		t.Errorf("the frame is not full at %d bytes", m.Content())
	}

	m.Flush(nil, 0, FlushEnd)
	add(t, m, 0, logIn(100, randomToken(1, 3000), 1400)[1])
	add(t, m, 0, (&dialler{Client: 2, port: 1883}).packet(parsers.FlagACK, string(codectest.Publish("a", randomToken(1, limit), 0))))
	if !m.Fills(limit) {
		t.Error("a message beside an unfinished secret does not fill the frame")
	}
}
