package datagram

import (
	"bytes"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"testing"
)

func channel(connection string, stream uint64, initiator bool) *Channel {
	export := func(label string, context []byte, n int) ([]byte, error) {
		return hkdf.Expand(sha256.New, []byte(connection+label), string(context), n)
	}
	return NewChannel(Session{Export: export, Stream: stream}, 0, initiator)
}

func sealed(t *testing.T, from *Channel, number uint64) []byte {
	packet, err := from.sealing.Seal([]byte{1, byte(number)}, []byte{1, byte(number)}, []byte("payload"), number)
	if err != nil {
		t.Fatal(err)
	}
	return packet
}

func (c *Channel) accepts(packet []byte) bool {
	_, err := c.Open(packet)
	return err == nil
}

// An attacker on the link can neither modify, replay nor redirect a datagram.
func TestDatagramsAreAcceptedOnce(t *testing.T) {
	a, b, old, other := channel("x", 4, true), channel("x", 4, false), channel("x", 0, true), channel("y", 4, true)
	const first = 1<<phaseBits - 2 // The window spans two key phases.
	ofOld := sealed(t, old, first)
	b.Expect(first)
	good := sealed(t, a, first)
	for i := range 8 * len(good) {
		changed := bytes.Clone(good)
		changed[i/8] ^= 1 << (i % 8)
		if b.accepts(changed) || b.accepts(good[:i/8]) {
			t.Fatalf("taken with bit %d turned, or cut there", i)
		}
	}
	for _, test := range []struct {
		name   string
		packet []byte
		taken  bool
	}{
		{"of the epoch before", ofOld, false},
		{"of another connection", sealed(t, other, first), false},
		{"reflected", sealed(t, b, first), false},
		{"before the window", sealed(t, a, first-1), false},
		{"an old one with the same counter", sealed(t, a, first-256), false},
		{"past the window", sealed(t, a, first+Window), false},
		{"the window's last", sealed(t, a, first+Window-1), true},
		{"its first, of the phase before", good, true},
		{"again", good, false},
	} {
		if b.accepts(test.packet) != test.taken {
			t.Errorf("%s: taken is not %v", test.name, test.taken)
		}
	}
	for n := uint64(3 << phaseBits); n < 3<<phaseBits+2*Window; n++ {
		b.Expect(n)
		if !b.accepts(sealed(t, a, n)) {
			t.Fatalf("%d is not taken", n)
		}
	}
	b.Expect(1 << 40)
	b.opening.forged = maxForged - 1
	if !b.accepts(sealed(t, a, 1<<40)) || b.accepts(sealed(t, b, 1<<40+1)) || b.accepts(sealed(t, a, 1<<40+1)) {
		t.Error("the last forgery is not where taking ends")
	}
}

// A repeat is accepted once, whether or not the first datagram has arrived, and only the sender can make one.
func TestRepeatsAreAcceptedOnce(t *testing.T) {
	const expected = 1<<phaseBits + 1 // The window spans two key phases.
	repeat := func(number uint64) []byte {
		packet, err := channel("x", 4, true).Seal(Datagram{number, flagRepeat, []byte("payload")})
		if err != nil {
			t.Fatal(err)
		}
		return packet
	}
	b, first := channel("x", 4, false), sealed(t, channel("x", 4, true), expected)
	relabelled := bytes.Clone(first)
	relabelled[0] |= flagRepeat
	if !b.accepts(repeat(1)) {
		t.Error("the repeat of the first frame is not taken")
	}
	b.Expect(expected)
	for _, test := range []struct {
		name   string
		packet []byte
		taken  bool
	}{
		{"before the window", repeat(expected - Window - 1), false},
		{"an old one with the counter of a new one", repeat(expected - 256), false},
		{"past the window", repeat(expected + Window), false},
		{"the window's first", repeat(expected - Window), true},
		{"again", repeat(expected - Window), false},
		{"a first datagram with the flag added", relabelled, false},
		{"the expected one", repeat(expected), true},
		{"its first datagram, which is late", first, true},
		{"the expected one again", repeat(expected), false},
		{"one that was overtaken", repeat(expected - 1), false},
		{"the window's last", repeat(expected + Window - 1), true},
		{"the last again", repeat(expected + Window - 1), false},
	} {
		if b.accepts(test.packet) != test.taken {
			t.Errorf("%s: taken is not %v", test.name, test.taken)
		}
	}
}

func TestNoNonceIsUsedTwice(t *testing.T) {
	c, payloads := channel("x", 4, true), map[string]bool{}
	for i, flags := range []uint8{0, flagRepeat, 0, flagRepeat, flagRepeat | 1} {
		packet, err := c.Seal(Datagram{1, flags, []byte("payload")})
		if (err == nil) != (i < 2) {
			t.Fatalf("copy %d: %v", i, err)
		}
		if err == nil {
			payloads[string(packet[headerLen:len(packet)-TagLen])] = true
		}
	}
	if len(payloads) != 2 {
		t.Error("a datagram and its repeat have the same key stream")
	}
}

// SPEC.md 11.4.
func TestDatagramVectors(t *testing.T) {
	for suite, want := range map[uint16]string{
		tls.TLS_AES_128_GCM_SHA256:       "01028e99e2a4848477e5311958b3736b4c0fde57975542",
		tls.TLS_CHACHA20_POLY1305_SHA256: "01021ea4ea23625ad218730cb123dc0794c8d9573a76de",
	} {
		c := channel("", 4, true)
		c.sealing.session.Suite = suite
		c.Seal(Datagram{Number: 1}) // This caches a key that the next datagram must replace.
		got, err := c.Seal(Datagram{0x20102, 1, []byte{0x11, 0x22, 0x33, 0x44, 0xaa}})
		if err != nil || hex.EncodeToString(got) != want {
			t.Errorf("%s: Seal = %x, %v, want %s", tls.CipherSuiteName(suite), got, err, want)
		}
	}
	got, err := channel("", 4, true).Seal(Datagram{0x20102, 1 | flagRepeat, []byte{0x11, 0x22, 0x33, 0x44, 0xaa}})
	if err != nil || hex.EncodeToString(got) != "0902412d1d924a3e6e74312d858828bb8667df3e7d82fc" {
		t.Errorf("the repeat: %x, %v", got, err)
	}
}

func TestLane(t *testing.T) {
	for first, want := range map[byte]uint8{0x00: 0, 0x1f: 0, 0x30: 1, 0x3f: 1} {
		if class, ok := Lane([]byte{first}); !ok || class != want {
			t.Errorf("%#x: class %d, %v; want %d", first, class, ok, want)
		}
	}
	for _, first := range []byte{0x20, 0x2f, 0x40, 0x70, 0xb0, 0xff} {
		if _, ok := Lane([]byte{first}); ok {
			t.Errorf("%#x begins a thin datagram", first)
		}
	}
}
