package aggregate

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/aggregate/seal/sealtest"
	"sheaf/engine/wire"
	"sheaf/parsers"
	"sheaf/parsers/parsertest"
)

const (
	rightSecret = "k3v9q0x7m2c5z8w1b4n6"
	wrongSecret = "d7h2j5s8f1g4t9y3p6ra"
)

// A dialler builds the packets of a client's connection.
type dialler struct {
	segment
	port    uint16
	isSplit bool
}

func (d *dialler) packet(flags uint8, payload string) []byte {
	d.Flags = flags
	b := toPort(&d.segment, int(d.port), []byte(payload))
	if d.isSplit {
		b[8] = 0 // A segment of split mode has no hop limit.
		codectest.FixIP(b)
	}
	return b
}

// dial returns a SYN, and a packet for each piece that is not empty.
func (d *dialler) dial(pieces ...string) [][]byte {
	packets := [][]byte{d.packet(parsers.FlagSYN, "")}
	d.Seq++
	for _, p := range pieces {
		if p != "" {
			packets = append(packets, d.packet(parsers.FlagACK, p))
		}
	}
	return packets
}

// sendFrame sends packets in one frame, and returns its length.
func (p *pair) sendFrame(packets ...[]byte) int {
	p.t.Helper()
	for _, b := range packets {
		p.add(0, p.now, b)
	}
	p.flush(0, p.now+time.Second)
	return len(p.frame)
}

// guesses returns another device's packets, which have the right secret in a login, a message and unknown bytes.
func guesses(sample int) [][]byte {
	s := parsertest.LoginSamples(rightSecret)[sample]
	text := filler + s.Login + rightSecret
	return slices.Concat(
		(&dialler{Client: 2, port: s.Port}).dial(s.Greeting, s.Login),
		(&dialler{Client: 3, port: 1883}).dial(string(codectest.Publish("a/b", rightSecret, 0))),
		(&dialler{Client: 4, port: s.Port}).dial(text),
	)
}

// wantNoLeak checks that the frame with the guesses is the same, whether an earlier login had their secret or another.
func wantNoLeak(t *testing.T, what string, cfg Config, sample int, login func(parsertest.LoginSample) [][]byte) {
	t.Helper()
	var frames [2][]byte
	for i, secret := range []string{rightSecret, wrongSecret} {
		p := newPair(t, cfg)
		p.sendFrame(login(parsertest.LoginSamples(secret)[sample])...)
		p.sendFrame(guesses(sample)...)
		frames[i] = p.frame
	}
	if !bytes.Equal(frames[0], frames[1]) {
		t.Fatalf("%s: the secret has changed another device's frame, which has %d bytes and not %d", what, len(frames[0]), len(frames[1]))
	}
}

func eachLogin(t *testing.T, test func(t *testing.T, sample int, s parsertest.LoginSample)) {
	for i, s := range parsertest.LoginSamples(rightSecret) {
		t.Run(s.Name, func(t *testing.T) { test(t, i, s) })
	}
}

func TestSecretChangesNoLaterFrame(t *testing.T) {
	withoutModel := wire.DefaultLimits
	withoutModel.Model = 0
	configs := map[string]Config{
		"default": {}, "by length": {Similarity: ByLength}, "edits": {Limits: withoutModel}, "prefixes": {Isolation: tenants},
	}
	eachLogin(t, func(t *testing.T, sample int, _ parsertest.LoginSample) {
		for name, cfg := range configs {
			for _, isSplit := range []bool{false, true} {
				wantNoLeak(t, fmt.Sprint(name, ", split ", isSplit), cfg, sample, func(s parsertest.LoginSample) [][]byte {
					return (&dialler{Client: 1, port: s.Port, isSplit: isSplit}).dial(s.Greeting, s.Login)
				})
			}
		}
	})
}

// markedBytes returns, for each packet, the bytes of its payload that were encoded as secrets.
func markedBytes(t *testing.T, m *Merger, packets ...[]byte) (marked []string) {
	for _, b := range packets {
		add(t, m, 0, b)
		text := ""
		for _, s := range m.pending.list[len(m.pending.list)-1].Spans {
			if s.Secrecy.IsSecret {
				text += string(s.Body)
			}
		}
		marked = append(marked, text)
		m.Flush(nil, 0, FlushEnd)
	}
	return marked
}

func TestSecretIsFoundWhereverALoginIsCut(t *testing.T) {
	eachLogin(t, func(t *testing.T, _ int, s parsertest.LoginSample) {
		m := newMerger(t, Config{})
		for cut := 1; cut < len(s.Login); cut++ {
			packets := (&dialler{Client: cut, port: s.Port}).dial(s.Greeting, s.Login[:cut], s.Login[cut:])
			if got := markedBytes(t, m, packets...); !strings.Contains(strings.Join(got, ""), rightSecret) {
				t.Fatalf("cut at %d: the secrets are %q, want %q among them", cut, got, rightSecret)
			}
		}

		packets := (&dialler{port: s.Port}).dial(append([]string{s.Greeting}, bytewise(s.Login)...)...)
		if got := strings.Join(markedBytes(t, m, packets...), ""); !strings.Contains(got, rightSecret) {
			t.Errorf("byte by byte: the secrets are %q, want %q among them", got, rightSecret)
		}
	})
}

func bytewise(s string) (pieces []string) {
	for i := range len(s) {
		pieces = append(pieces, s[i:i+1])
	}
	return pieces
}

func TestSecretInALateOrResentPieceChangesNoLaterFrame(t *testing.T) {
	eachLogin(t, func(t *testing.T, sample int, s parsertest.LoginSample) {
		orders := [][]int{{0, 1, 2, 2, 1}, {0, 2, 1}}
		for _, order := range orders {
			for _, back := range []int{4, 21, 26} {
				wantNoLeak(t, fmt.Sprint(order, " cut ", back), Config{}, sample, func(s parsertest.LoginSample) [][]byte {
					head := min(12, len(s.Login)/4)
					cut := max(len(s.Login)-back, head+1)
					all := (&dialler{Client: 1, port: s.Port}).dial(s.Greeting, s.Login[:head], s.Login[head:cut], s.Login[cut:])
					packets := slices.Clone(all[:len(all)-3])
					for _, i := range order {
						packets = append(packets, all[len(all)-3+i])
					}
					return packets
				})
			}
		}
	})
}

// A frame's segments may share a group, and its literals are compressed together.
func TestSecretShortensNothingInItsFrame(t *testing.T) {
	eachLogin(t, func(t *testing.T, sample int, _ parsertest.LoginSample) {
		var sizes [2]int
		for i, secret := range []string{rightSecret, wrongSecret} {
			s := parsertest.LoginSamples(secret)[sample]
			login := (&dialler{Client: 1, port: s.Port}).dial(s.Greeting, s.Login)
			sizes[i] = newPair(t, Config{Similarity: ByNothing}).sendFrame(append(login, guesses(sample)...)...)
		}
		if sizes[0] != sizes[1] {
			t.Errorf("the frame has %d bytes with a right guess, and %d with a wrong one", sizes[0], sizes[1])
		}
	})
}

// decrypted opens a TLS connection on the lane, and returns it once it has sent a record for each piece that is not empty.
func (l *tlsLane) decrypted(seed byte, pieces ...string) *sealtest.Conn {
	c := sealtest.New(seal.Suite(0x1301), seed, func(int) int { return 0 })
	l.logs[sealtest.Client].Add(c.Random, c.Secrets, 0)
	c.Handshake()
	for _, piece := range pieces {
		if piece != "" {
			c.Data(sealtest.Client, []byte(piece))
		}
	}
	return c
}

func TestDecryptedSecretChangesNoLaterFrame(t *testing.T) {
	eachLogin(t, func(t *testing.T, sample int, s parsertest.LoginSample) {
		for _, header := range []string{"", parsertest.ProxyHeaders(1)[0]} {
			for _, cut := range []int{0, len(s.Login) - 10} {
				var frames [2][]byte
				for i, secret := range []string{rightSecret, wrongSecret} {
					l := newTLSLane(t, Config{}, 4)
					l.cfg.Registry.Bind(parsers.Binding{Name: protocolOf(t, s), Port: 1883})
					s := parsertest.LoginSamples(secret)[sample]
					l.pass(1, l.decrypted(1, afterHeader(header, s.Greeting, s.Login[:cut], s.Login[cut:])...).Segments(true, false))
					if l.records() == 0 {
						t.Fatal("no record was decrypted")
					}

					l.late = false
					l.sendFrame(guesses(sample)...)
					frames[i] = l.frame
				}
				if !bytes.Equal(frames[0], frames[1]) {
					t.Errorf("%q, cut at %d: another device's frame has %d bytes and not %d", header, cut, len(frames[0]), len(frames[1]))
				}
			}
		}
	})
}

// protocolOf returns the name of a sample's protocol.
func protocolOf(t *testing.T, s parsertest.LoginSample) string {
	m := newMerger(t, Config{})
	markedBytes(t, m, (&dialler{port: s.Port}).dial(s.Greeting, s.Login)...)
	return m.cfg.Registry.Name(m.Protocol(&m.seg.Key))
}

func mqttLogin(client, user, password string) string {
	body := "\x00\x04MQTT\x04\xc2\x00\x3c"
	for _, field := range []string{client, user, password} {
		body += string([]byte{byte(len(field) >> 8), byte(len(field))}) + field
	}
	return "\x10" + string(binary.AppendUvarint(nil, uint64(len(body)))) + body
}

func TestOnlyTheSameAccountRepeatsASecret(t *testing.T) {
	for name, test := range map[string]struct {
		second   dialler
		user     string
		isRepeat bool
	}{
		"another connection": {dialler{Client: 1, Port: 1, port: 1883}, "user", true},
		"another user":       {dialler{Client: 1, Port: 1, port: 1883}, "resu", false},
		"another server":     {dialler{Client: 1, Port: 1, port: 1884}, "user", false},
		"another address":    {dialler{Client: 2, port: 1883}, "user", false},
	} {
		p := newPair(t, Config{})
		p.sendFrame((&dialler{Client: 1, port: 1883}).dial(mqttLogin("first", "user", rightSecret))...)
		p.sendFrame(test.second.dial(mqttLogin("second", test.user, rightSecret))...)
		if isRepeat := !bytes.Contains(p.frame, []byte(rightSecret)); isRepeat != test.isRepeat {
			t.Errorf("%s: the password is sent as a repeat: %t, want %t", name, isRepeat, test.isRepeat)
		}
	}
}

func TestLongLoginIsKeptWithinBounds(t *testing.T) {
	for _, size := range []int{maxLoginBytes - 100, maxLoginBytes + 100, 5 * openingBytes} {
		m := newMerger(t, Config{})
		password := strings.Repeat("z", size)
		marked := 0
		d := dialler{port: 1883}
		add(t, m, 0, d.dial()[0])
		for piece := range slices.Chunk([]byte(mqttLogin("meter", "user", password)), 1000) {
			marked += strings.Count(markedBytes(t, m, d.packet(parsers.FlagACK, string(piece)))[0], "z")
			if b := m.flows.all[0].logins.begun; b != nil && len(b.bytes) > maxLoginBytes {
				t.Fatalf("%d bytes of a login are kept", len(b.bytes))
			}
		}
		after := markedBytes(t, m, d.packet(parsers.FlagACK, string(codectest.Publish("a/b", "21.5", 0))))
		if marked != size || after[0] != "" {
			t.Errorf("%d bytes of a password of %d are secret, and %q of the next message", marked, size, after[0])
		}
	}
}

func TestMoreSecretsThanAGroupHasSpans(t *testing.T) {
	for _, n := range []int{codec.MaxSpans / 3, codec.MaxSpans/3 + 1, codec.MaxSpans} {
		p := newPair(t, Config{})
		p.long = true
		p.sendFrame((&dialler{port: 6379}).dial(strings.Repeat("AUTH a\r\n", n))...)
	}
}

func TestTrafficWithoutCredentialsHasNoSecrets(t *testing.T) {
	const (
		connect = "\x10\x11\x00\x04MQTT\x04\x02\x00\x3c\x00\x05meter"
		upgrade = "GET /mqtt HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n"
	)
	publish := string(codectest.Publish("a/b", "21.5", 0))
	dial := func(port uint16, pieces ...string) [][]byte { return (&dialler{port: port}).dial(pieces...) }
	for name, packets := range map[string][][]byte{
		"MQTT":                  dial(1883, connect, publish),
		"MQTT byte by byte":     dial(1883, bytewise(connect+publish)...),
		"a gap after the login": slices.Delete(dial(1883, connect, publish[:5], publish[5:]), 2, 3),
		"a gap in other bytes":  slices.Delete(dial(7000, "the first", "the second", "the third"), 2, 3),
		"NATS":                  dial(4222, `CONNECT {"name":"a"}`+"\r\n", "PING\r\n"),
		"WebSocket":             dial(9001, upgrade),
		"HTTP":                  dial(9001, "GET /?page=2 HTTP/1.1\r\nReferer: a\r\n\r\n"),
	} {
		if got := strings.Join(markedBytes(t, newMerger(t, Config{}), packets...), ""); got != "" {
			t.Errorf("%s: %q counts as secret", name, got)
		}
	}
}
