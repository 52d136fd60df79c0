package mqttpacket

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"reflect"
	"strings"
	"testing"
)

// bridgeConnect is the body of a CONNECT of MQTT 5 with a Receive Maximum of 20, a user property and a user name.
const bridgeConnect = "\x00\x04MQTT\x05\x80\x00\x1e\x0a\x21\x00\x14\x26\x00\x01a\x00\x01b\x00\x02id\x00\x01u"

func reader(b []byte) *bufio.Reader { return bufio.NewReader(bytes.NewReader(b)) }

func TestConnect(t *testing.T) {
	c, err := ParseConnect([]byte(bridgeConnect))
	if err != nil || c.ClientID != "id" || c.Keepalive != 30 || c.Properties.Number(ReceiveMaximum) != 20 || c.Properties.Number(SessionExpiry) != 0 {
		t.Fatalf("got %+v, %v", c, err)
	}
	if got := AppendConnect(nil, c); string(got[2:]) != bridgeConnect {
		t.Errorf("got %q", got)
	}
	for n := range strings.Index(bridgeConnect, "id") + 2 {
		if _, err := ParseConnect([]byte(bridgeConnect[:n])); !errors.Is(err, ErrMalformed) {
			t.Errorf("%d bytes: got %v", n, err)
		}
	}
}

func TestLengthBounds(t *testing.T) {
	longest := Header{PUBLISH, 3, maxLength}
	if h, err := ReadHeader(reader(AppendHeader(nil, longest))); h != longest || err != nil || h.Size() != 5+maxLength {
		t.Errorf("got %+v, %v", h, err)
	}
	if _, err := ReadHeader(reader(AppendHeader(nil, Header{Length: maxLength + 1}))); !errors.Is(err, ErrMalformed) {
		t.Errorf("got %v", err)
	}
	for length, want := range map[int]error{maxControl: nil, maxControl + 1: ErrMalformed} {
		if _, err := Read(reader(Append(nil, CONNECT, 0, make([]byte, length)...)), CONNECT); !errors.Is(err, want) {
			t.Errorf("%d bytes: got %v", length, err)
		}
	}
}

func TestCovers(t *testing.T) {
	for pair, want := range map[string]bool{
		"# a/b": true, "a/# a": true, "a/# a/+/c": true, "a/+ a/b": true, "a/+ a/+": true, "+/+ /a": true, "$a/# $a/b": true, "# #": true,
		"# $a/b": false, "+/b $a/b": false, "a/+ a": false, "a/+ a/#": false, "a/b a/+": false, "a a/b": false, "a/b/# a/#": false,
	} {
		if filter, other, _ := strings.Cut(pair, " "); Covers(filter, other) != want {
			t.Errorf("%s: want %v", pair, want)
		}
	}
}

func TestOverlap(t *testing.T) {
	for pair, want := range map[string]bool{
		"a/+/c a/b/#": true, "+/b a/+": true, "a a/#": true, "a/+ +/+/#": true, "$a/+ $a/b": true, "# a": true,
		"a/+/c a/b/d": false, "a/+ a": false, "a/+ +/+/+/#": false, "# $a/#": false, "+/b $a/b": false, "a/# b/#": false,
	} {
		if a, b, _ := strings.Cut(pair, " "); Overlap(a, b) != want || Overlap(b, a) != want {
			t.Errorf("%s: want %v", pair, want)
		}
	}
}

func TestReadPublishHoldsOnlyTheStart(t *testing.T) {
	const prefix = 3 // This is the length of the length of a long list of properties.
	for _, c := range []struct{ properties, payload, unread int }{
		{200, 0, 0}, {200, payloadStart, 0}, {200, payloadStart + 1, 1}, {maxControl - prefix, 1, 0}, {maxControl - prefix + 1, 1, maxControl + 2},
	} {
		body := append(binary.AppendUvarint([]byte{0, 1, 't', 0, 7}, uint64(c.properties)), make([]byte, c.properties+c.payload)...)
		packet := Append(nil, PUBLISH, 2, body...)
		p, err := ReadPublish(reader(body), Header{PUBLISH, 2, len(body)}, Level5)
		if err != nil || p.Topic != "t" || p.ID != 7 || p.Unread != c.unread || !bytes.Equal(AppendPublish(nil, p), packet[:len(packet)-c.unread]) {
			t.Errorf("%+v: got %v, and %d unread bytes", c, err, p.Unread)
		}
	}
	for _, body := range []string{"", "\x00", "\x00\x02t", "\x00\x01t\x00", "\x00\x01t\x00\x07", "\x00\x01t\x00\x07\x80", "\x00\x01t\x00\x07\x01"} {
		if _, err := ReadPublish(reader([]byte(body+"next packet")), Header{PUBLISH, 2, len(body)}, Level5); !errors.Is(err, ErrMalformed) {
			t.Errorf("%q: got %v", body, err)
		}
	}
}

// What has been parsed means the same after it has been written again.
func FuzzPacket(f *testing.F) {
	f.Add(Append(nil, CONNECT, 0, []byte(bridgeConnect)...))
	f.Add(Append(nil, PUBLISH, 2, 0, 1, 't', 0, 7, 0, 'x'))
	f.Add(Append(nil, SUBSCRIBE, 2, 0, 7, 0, 0, 1, 't', 1))
	f.Fuzz(func(t *testing.T, packet []byte) {
		_, _ = ParseSubscribe(SUBSCRIBE, packet[min(2, len(packet)):])
		r := reader(packet)
		if h, err := ReadHeader(r); err == nil {
			if p, err := ReadPublish(r, h, Level5); err == nil && (p.Unread < 0 || len(AppendPublish(nil, p))+p.Unread != h.Size()) {
				t.Errorf("%+v does not have the size of %+v", p, h)
			}
		}
		body, _ := Read(reader(packet), CONNECT)
		c, err := ParseConnect(body)
		if err != nil {
			return
		}
		body, _ = Read(reader(AppendConnect(nil, c)), CONNECT)
		if again, err := ParseConnect(body); err != nil || !reflect.DeepEqual(again, c) {
			t.Errorf("got %+v and %v, want %+v", again, err, c)
		}
	})
}
