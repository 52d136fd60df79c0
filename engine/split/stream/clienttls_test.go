package stream

import (
	"strings"
	"testing"
)

var largestTLS = ClientTLS{Protocol: strings.Repeat("p", maxProtocol), Fingerprint: [32]byte{1, 31: 2}}

func (p *pair) openTLS() *Stream {
	s, err := p.site.Ask(p.now, keyOf(1000))
	if err != nil {
		p.t.Fatal(err)
	}
	s.AnnounceTLS()
	return s
}

func TestClientTLSSurvivesTheLossOfAnySegment(t *testing.T) {
	for _, want := range []ClientTLS{{}, {Protocol: "mqtt"}, largestTLS} {
		for delivered := range 4 {
			for _, acknowledged := range []bool{false, true} {
				p := newPair(t)
				client := p.openTLS()
				client.SetClientTLS(p.now, want, prompt)
				client.Write(p.now, []byte("hello"), prompt)
				p.send(p.site, delivered, false)
				p.receive(p.hub)
				if acknowledged {
					p.pass(p.hub)
				}
				p.send(p.site, 10, false)
				p.newEpoch()
				p.settle()
				server := p.hub.accepted[0]
				if got, _ := server.ClientTLS(); got == nil || *got != want {
					t.Fatalf("after %d segments: got %v, want %v", delivered, got, want)
				}
				p.wantRead(server, "hello", nil)
			}
		}
	}
}

func TestClientTLSMustPrecedeTheBytes(t *testing.T) {
	p := newPair(t)
	p.openTLS().Write(p.now, []byte("hello"), prompt)
	p.settle()
	p.wantRead(p.hub.accepted[0], "", ErrReset)
}

func TestClientTLSMustBeAnnounced(t *testing.T) {
	p := newPair(t)
	client, server := p.connect(1000)
	client.SetClientTLS(p.now, largestTLS, prompt)
	if f := p.pass(p.site); len(f.segments) > 0 {
		t.Error("a stream without the announcement has sent a segment")
	}
	client.AnnounceTLS()
	client.SetClientTLS(p.now, largestTLS, prompt)
	p.settle()
	p.wantRead(server, "", ErrReset)
}

func TestClientTLSHasAnExactLength(t *testing.T) {
	b := appendClientTLS(nil, &largestTLS)
	for _, bad := range [][]byte{nil, b[:maxProtocol], b[:len(b)-1], append(b, 0)} {
		if parseClientTLS(bad) != nil {
			t.Errorf("%d bytes are accepted", len(bad))
		}
	}
}

func FuzzClientTLS(f *testing.F) {
	f.Add([]byte("\x04mqtt"))
	f.Add(appendClientTLS(nil, &largestTLS))
	f.Fuzz(func(t *testing.T, b []byte) {
		c := parseClientTLS(b)
		if c == nil {
			return
		}
		if again := parseClientTLS(appendClientTLS(nil, c)); again == nil || *again != *c {
			t.Errorf("%v became %v", c, again)
		}
	})
}
