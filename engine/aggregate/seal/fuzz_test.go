package seal_test

import (
	"encoding/binary"
	"errors"
	"runtime"
	"testing"

	"sheaf/engine/aggregate/seal"
	"sheaf/engine/aggregate/seal/sealtest"
)

// keyEntry returns a key entry for a suite, with all-zero key material.
func keyEntry(flags byte, suite seal.Suite) []byte {
	b := binary.BigEndian.AppendUint16([]byte{flags | withSuite}, uint16(suite))
	if flags&reverse != 0 {
		b = append(b, 0)
	}
	return append(b, make([]byte, suite.SecretLen())...)
}

// These are flags of key entries.
const (
	reverse   = 1
	withSuite = 32
)

// first holds the flags for traffic keys of the client's direction that replace all earlier keys.
const first = 2 | 4 | 8

// most is the longest packet payload plus one more record.
const most = 1<<16 + seal.HeadLen + seal.MaxFragment

// FuzzSeal checks that any input from a peer yields either ErrOpened or a payload of bounded length.
func FuzzSeal(f *testing.F) {
	for i, opened := range grammar {
		f.Add(uint16(seal.AES128GCM13), []byte(opened.payload), byte(i))
		f.Add(uint16(seal.RSAAES256GCM), []byte(opened.payload), byte(i))
	}
	f.Fuzz(func(t *testing.T, suite uint16, b []byte, cut byte) {
		s := seal.Suite(suite)
		g := sealtest.NewGateway(seal.Config{Served: sealtest.Served}, 2)
		key := sealtest.Key(0, sealtest.Client)
		err := g.Table.Tell(&key, keyEntry(first, s))
		if s.Known() != (err == nil) {
			t.Fatalf("keys of %v: %v", s, err)
		}
		if err != nil {
			return
		}
		n := min(int(cut), len(b)) // Split the input, so that a record can span two payloads.
		var out []byte
		for _, opened := range [][]byte{b[:n], b[n:]} {
			if out, err = g.Table.Seal(out[:0], &key, opened); err != nil {
				if !errors.Is(err, seal.ErrOpened) {
					t.Fatal(err)
				}
				return
			}
			if len(out) > most {
				t.Fatalf("%d bytes of %d", len(out), len(opened))
			}
		}
	})
}

// FuzzTell checks that any key entries from a peer are either usable or rejected with ErrOpened.
func FuzzTell(f *testing.F) {
	for _, entries := range secrets {
		f.Add([]byte(entries.secrets))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		g := sealtest.NewGateway(seal.Config{Served: sealtest.Served}, 2)
		key, own := sealtest.Key(0, sealtest.Client), sealtest.Key(0, sealtest.Server)
		g.Send(own, sealtest.Segment{Side: sealtest.Server, Seq: 1, Payload: []byte("plain")})
		if err := g.Table.Tell(&key, b); err != nil {
			if !errors.Is(err, seal.ErrOpened) {
				t.Fatal(err)
			}
			return
		}
		if _, err := g.Table.Seal(nil, &key, []byte{5, 0, 23}); err != nil && !errors.Is(err, seal.ErrOpened) {
			t.Fatal(err)
		}
		g.Send(own, sealtest.Segment{Side: sealtest.Server, Seq: 6, Payload: make([]byte, 100)})
		g.Begin()
		g.Send(own, sealtest.Segment{Side: sealtest.Server, Seq: 106, Payload: make([]byte, 100)})
	})
}

// FuzzOpener checks that any segments are rebuilt exactly. The input drives the choices of a generated connection,
// and replaces some of its payloads.
func FuzzOpener(f *testing.F) {
	f.Add(uint16(seal.AES128GCM13), []byte{0, 200, 0, 0, 100, 0, 5, 3, 1, 20, 30, 40})
	f.Add(uint16(seal.RSAAES128GCM), []byte{1, 0, 0, 0, 7, 3, 255, 255, 0, 0, 9, 1, 1, 1})
	f.Fuzz(func(t *testing.T, suite uint16, b []byte) {
		if !seal.Suite(suite).Known() {
			return
		}
		next := func(n int) int {
			if len(b) == 0 {
				return 0
			}
			v := int(b[0])
			b = b[1:]
			return v % n
		}
		l := newLink(t, 4, 4)
		c := sealtest.New(seal.Suite(suite), 0, next)
		c.Odd = true
		for i := range l.logs {
			l.logs[i].Add(c.Random, c.Secrets, 0)
		}
		c.Handshake()
		c.Talk(4)
		for _, s := range c.Disturb(c.Segments(next(2) == 0, next(2) == 1), 4) {
			if n := next(64); n > 56 {
				s.Payload = b[:min(n, len(b))]
			}
			l.send(0, s)
			if next(4) > 0 {
				l.settle()
			}
		}
		l.settle()
	})
}

// Two bytes of padding length expand to 16 kB, and a hostile payload can repeat them. Seal must fail before it
// allocates much.
func TestSealIsBounded(t *testing.T) {
	g := sealtest.NewGateway(seal.Config{Served: sealtest.Served}, 2)
	key := sealtest.Key(0, sealtest.Client)
	if err := g.Table.Tell(&key, keyEntry(first, seal.AES128GCM13)); err != nil {
		t.Fatal(err)
	}
	opened := []byte{5, 0}
	for range 1 << 13 {
		opened = append(opened, 23|0x20|0x40, 0, 0, 0x40, 0)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := g.Table.Seal(nil, &key, opened)
	runtime.ReadMemStats(&after)
	if !errors.Is(err, seal.ErrOpened) {
		t.Errorf("error %v", err)
	}
	if got := after.TotalAlloc - before.TotalAlloc; got > 1<<20 {
		t.Errorf("%d bytes were allocated", got)
	}
}
