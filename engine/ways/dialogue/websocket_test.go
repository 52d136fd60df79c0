package dialogue

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"sheaf/engine/ways"
	"sheaf/parsers"
)

const upgradeRequest = "GET /mqtt HTTP/1.1\r\nUpgrade: websocket\r\n"

// These are the first bytes of frames.
const (
	binaryFrame     = 0x82
	closeFrame      = 0x88
	pingFrame       = 0x89
	compressedFrame = 0x40
)

func frame(first byte, payload string, isMasked bool) string {
	b := []byte{first, byte(len(payload))}
	if len(payload) >= 126 {
		b = binary.BigEndian.AppendUint16([]byte{first, 126}, uint16(len(payload)))
	}
	if !isMasked {
		return string(b) + payload
	}
	const key = 0x01020304
	b[1] |= 0x80
	return string(parsers.Mask(binary.BigEndian.AppendUint32(b, key), []byte(payload), key, 0))
}

const upgraded = "> GET, < 101, "

func TestRefusalInsideWebSocketIsRead(t *testing.T) {
	checkOutcomes(t, map[string]ways.Outcome{
		upgraded + "> ws:CONNECT, < ws:REFUSAL":                               ways.Denied,
		ended + upgraded + "> ws:CONNECT, < Ping, < ws:REFUSAL5":              ways.NoLogin,
		upgraded + "9s, > ws:CONNECT, 9s, < ws:REFUSAL":                       ways.Denied,
		upgraded + "> ws:CONNECT, > ws:PUBLISH, > Close, > end, < ws:REFUSAL": ways.Denied,
		upgraded + "> ws:TOKEN, < ws:REFUSAL":                                 ways.Denied,
		"> longGET, < 101, > ws:CONNECT, < ws:REFUSAL":                        ways.Denied,

		upgraded + "> ws:CONNECT, < Close":              ways.NoLogin,
		upgraded + "> ws:CONNECT, < end":                ways.NoLogin,
		upgraded + "> ws:CONNECT, > ws:PUBLISH1, < end": ways.NoLogin,
		upgraded + "< Close, > ws:CONNECT, < end":       ways.NoLogin,
		"> GET, < 403, > end":                           ways.Forbidden,
		ended + "> GET, < 403, < end":                   ways.Forbidden,
		"> GET, < 401, > end":                           ways.NoLogin,

		upgraded + "> ws:STOMP, < ws:ERROR":                    ways.NoLogin,
		upgraded + "< ws:INFO, > ws:NATS, < ws:-ERR":           ways.Denied,
		upgraded + "> ws:AMQP1, < ws:AMQP1, < ws:sasl-auth":    ways.Denied,
		upgraded + "> ws:CONNECT, > ws:SUBSCRIBE, < Ping, 10s": ways.Used,
	})
}

func TestAdmittedWebSocketClientHasUsedItsConnection(t *testing.T) {
	checkOutcomes(t, map[string]ways.Outcome{
		upgraded + "> ws:CONNECT, < ws:CONNACK, > end":            ways.Used,
		upgraded + "> ws:STOMP, < ws:CONNECTED":                   ways.Used,
		upgraded + "> ws:CONNECT, 5s, > end, < end":               ways.Used,
		upgraded + "> ws:CONNECT, > Close, < Close":               ways.Used,
		upgraded + "> ws:CONNECT, > ws:PUBLISH, < Close":          ways.Used,
		"> GET, 5s, < 101, > ws:CONNECT, > ws:PUBLISH, > end, 1h": ways.Used,
		"> GET, < 401, > GET, < 101":                              ways.Used,
		"> GET, > ws:CONNECT, < 101, > end, < end":                ways.Used,

		// These have another protocol, or cannot be read.
		upgraded + "> ws:x, < ws:ERROR":       ways.Used,
		upgraded + "< ws:x, < Close, > Close": ways.Used,
		upgraded + "> Ping, < end":            ways.Used,
		upgraded + "< ws:REFUSAL, 10s":        ways.Used,
		upgraded + "> deflated":               ways.Used,
		upgraded + "< deflated, > ws:CONNECT": ways.Used,
		upgraded + "> ws:CONNECT, < deflated": ways.Used,
	})
}

func TestFrameIsBounded(t *testing.T) {
	const header = 4
	for size, want := range map[int]unframerState{maxFrame: framesOpen, maxFrame + 1: framesUnreadable} {
		var u unframer
		u.add([]byte(frame(binaryFrame, strings.Repeat("x", size-header), false)))
		if u.state != want || u.rest != nil {
			t.Errorf("a frame of %d bytes leaves the state %d and %d bytes, want %d and none", size, u.state, len(u.rest), want)
		}
	}
}

// The content does not depend on how the bytes are split.
func FuzzUnframer(f *testing.F) {
	f.Add([]byte(messageOf("> ws:CONNECT") + messages["Ping"] + messageOf("> ws:TOKEN") + messages["Close"]))
	f.Add([]byte(messages["deflated"]))
	f.Fuzz(func(t *testing.T, b []byte) {
		var whole, split unframer
		var got []byte
		for piece := range slices.Chunk(b, 1) {
			got = append(got, split.add(piece)...)
		}
		if want := whole.add(b); !bytes.Equal(got, want) || split.state != whole.state {
			t.Errorf("in pieces, the content is %q in the state %d, want %q in %d", got, split.state, want, whole.state)
		}
	})
}

// No bytes of either side make a dialogue panic, or keep it open after the server's end.
func FuzzWebSocketDialogue(f *testing.F) {
	f.Add([]byte(messageOf("> ws:CONNECT")), []byte(messageOf("< ws:REFUSAL")), uint8(1))
	f.Add([]byte(messageOf("> ws:STOMP")), []byte(messages["Ping"]+messages["Close"]), uint8(0))
	f.Fuzz(func(t *testing.T, client, server []byte, early uint8) {
		cut := min(int(early), len(server))
		var d dialogue
		d.clientSent(0, []byte(messages["GET"]))
		d.serverSent(0, append([]byte(messages["101"]), server[:cut]...))
		for piece := range slices.Chunk(client, 7) {
			d.clientSent(0, piece)
		}
		for piece := range slices.Chunk(server[cut:], 7) {
			d.serverSent(0, piece)
		}
		d.serverEnded(0)
		if d.stage != judged || d.frames != nil {
			t.Errorf("the dialogue has ended in the stage %d, with the frames %v", d.stage, d.frames)
		}
	})
}
