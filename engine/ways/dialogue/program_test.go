package dialogue

import (
	"bytes"
	"crypto/tls"
	"slices"
	"strings"
	"testing"

	"sheaf/engine/ways"
	"sheaf/netstack/tlsproxy"
)

func helloOf(cfg *tls.Config) string {
	cfg.ServerName = "broker.test"
	tap := &tappedConn{Conn: flightConn{flight: new(bytes.Reader)}}
	_ = tls.Client(tap, cfg).Handshake() // It ends without an answer.
	return string(tap.written)
}

// programIn passes text to an opening in pieces of a size.
func programIn(text string, size int) ways.Program {
	var o opening
	for piece := range slices.Chunk([]byte(text), size) {
		o.add(piece)
	}
	return o.program
}

func TestPrograms(t *testing.T) {
	seen := map[ways.Program]bool{ways.AnyProgram: true}
	for i, group := range [][]string{
		{helloOf(new(tls.Config)), helloOf(&tls.Config{ClientSessionCache: tls.NewLRUClientSessionCache(1)})},
		{helloOf(&tls.Config{MaxVersion: tls.VersionTLS12})},
		{helloOf(&tls.Config{NextProtos: []string{"mqtt"}})},
		{helloOf(&tls.Config{CurvePreferences: []tls.CurveID{tls.X25519}})},
		{messages["CONNECT"], "\x10\x0f\x00\x06MQIsdp\x03\x00\x00\x3c\x00\x01a"},
		{strings.Replace(messages["CONNECT"], "\x3c", "\x0f", 1)},
		{messages["POST"], "temperature=20"},
		{messages["hello"]},
	} {
		want := programIn(group[0], tlsproxy.MaxFirstFlight)
		for _, text := range group {
			if got := programIn(text, 3); got != want || seen[got] {
				t.Errorf("group %d has the programs %x and %x, and the earlier ones have %v", i, want, got, seen)
			}
		}
		seen[want] = true
	}
	if ProgramOf(&tls.ClientHelloInfo{CipherSuites: []uint16{0x1a1a, 1, 2}}) != ProgramOf(&tls.ClientHelloInfo{CipherSuites: []uint16{2, 0xfafa, 1}}) {
		t.Error("a client's random choices change its program")
	}
}

func TestOpeningIsBounded(t *testing.T) {
	endless := "\x16\x03\x01\x40\x00\x01\x00\xff\xff" + strings.Repeat("x", tlsproxy.MaxFirstFlight)
	for length, want := range map[int]bool{tlsproxy.MaxFirstFlight - 1: false, tlsproxy.MaxFirstFlight: true, len(endless): true} {
		if got := programIn(endless[:length], 1000) != ways.AnyProgram; got != want {
			t.Errorf("%d bytes have a program: %v", length, got)
		}
	}
}

// The program does not depend on how the bytes are split.
func FuzzOpening(f *testing.F) {
	f.Add(helloOf(new(tls.Config)), uint8(200))
	f.Add(messages["CONNECT"], uint8(0))
	f.Fuzz(func(t *testing.T, text string, size uint8) {
		if whole, split := programIn(text, 1+len(text)), programIn(text, 1+int(size)); whole != split {
			t.Errorf("the program is %x, and %x in pieces", whole, split)
		}
	})
}
