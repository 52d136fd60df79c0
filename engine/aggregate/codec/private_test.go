package codec

import (
	"fmt"
	"testing"
	"unsafe"

	"sheaf/parsers"
)

// Each template's private model counts towards the limit on bodies.
func TestPrivateModelsAreBounded(t *testing.T) {
	if n := unsafe.Sizeof(private{}); n > privateBytes {
		t.Errorf("%d bytes count for %d", n, privateBytes)
	}
	for limit, want := range map[uint32]int{0: 1, 3*privateBytes - 1: 2, 3 * privateBytes: 3} {
		j := newMatcher(t, ByAll, 8)
		j.private, j.limits.Bodies = true, limit
		for range 20 {
			j.enterTemplate(&Span{base: j.templates.newest}, &payloadCoding{})
		}
		held := 0
		for _, e := range j.templates.table {
			held += b2i(e.private != nil)
		}
		if held != want || j.templates.bytes != want*privateBytes {
			t.Errorf("limit %d: %d models in %d bytes, expected %d", limit, held, j.templates.bytes, want)
		}
	}
}

// A direction can switch to private models only once, and only before its first template.
func TestPrivateMark(t *testing.T) {
	for name, before := range map[string]func(*matcher){
		"first":             func(*matcher) {},
		"again":             func(j *matcher) { j.private = true },
		"behind a template": func(j *matcher) { j.give(j.group(0, 1), Span{}, "hello") },
	} {
		w, r := newMatcher(t, ByAll, 8), newMatcher(t, ByAll, 8)
		w.wantPrivate = true
		w.coder.Write(nil)
		must(w.codeShape(&Group{}))
		before(r)
		r.coder.Read(w.coder.Finish())
		if err := r.codeShape(&Group{}); (err == nil && r.private) != (name == "first") {
			t.Errorf("%s: decoding the shape gives %v, want a private frame only in the case first", name, err)
		}
	}
}

// A span never gets a template or base from another isolation domain, even with constant evictions.
func TestTemplatesStayInTheirDomain(t *testing.T) {
	for places := uint32(2); places <= 8; places++ {
		j, found := newMatcher(t, ByAll, places), 0
		for n := range uint64(500) {
			r := hashKey(0, n, 0)
			g := j.group(int(r&1), 1+int(r>>1&1))
			g.Domain = Domain(1 + r>>8%3)
			like := Span{Key: r >> 2 & 3, Protocol: parsers.ProtocolID(r >> 4 & 1), Encrypted: r>>5&7 == 0}
			body := fmt.Sprint("a body of domain ", g.Domain)
			s := j.ask(g, like, body)
			for _, at := range []templateNumber{s.template, s.base} {
				found += b2i(!at.none())
				if !at.none() && string(j.templates.at(at).body(0)) != body {
					t.Fatalf("%q meets %q", body, j.templates.at(at).body(0))
				}
			}
			j.give(g, like, body)
		}
		if found < 100 {
			t.Errorf("%d places: only %d spans met anything", places, found)
		}
	}
}
