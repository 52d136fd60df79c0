package stream

import (
	"io"
	"net/netip"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// The codec predicts correct checksums, so a wrong one would cost bytes in every segment.
func TestSegmentsHaveCorrectChecksums(t *testing.T) {
	for _, key := range []Key{keyOf(1), {netip.MustParseAddrPort("[fd00::7]:1"), netip.MustParseAddrPort("[fd02::10]:1883")}} {
		b := appendSegment(nil, &Segment{Key: key, flags: flagACK, seq: 7, payload: []byte("odd")})
		var ip header.Network = header.IPv6(b)
		if key.Local.Addr().Is4() {
			ip = header.IPv4(b)
			if !header.IPv4(b).IsChecksumValid() {
				t.Errorf("%x has a wrong header checksum", b)
			}
		}
		tcp := header.TCP(ip.Payload())
		if !tcp.IsChecksumValid(ip.SourceAddress(), ip.DestinationAddress(), checksum.Checksum(tcp.Payload(), 0), uint16(len(tcp.Payload()))) {
			t.Errorf("%x has a wrong TCP checksum", b)
		}
	}
}

func TestOnlyPlainTCPWithoutHopsIsASegment(t *testing.T) {
	v4, v6 := keyOf(1), Key{netip.MustParseAddrPort("[fd00::7]:1"), netip.MustParseAddrPort("[fd02::10]:1883")}
	for name, change := range map[string]struct {
		key    Key
		offset int
		value  byte
	}{
		"IP options":       {v4, 0, 0x46},
		"a first fragment": {v4, 6, 0x20},
		"a later fragment": {v4, 7, 1},
		"a TTL":            {v4, 8, 1},
		"UDP":              {v4, 9, 17},
		"TCP options":      {v4, 32, 0x60},
		"IP version 7":     {v6, 0, 0x70},
		"UDP over IPv6":    {v6, 6, 17},
		"a hop limit":      {v6, 7, 1},
	} {
		var g Segment
		b := appendSegment(nil, &Segment{Key: change.key, flags: flagACK})
		if !g.Parse(b) || !IsSegment(b) || g.Parse(b[:len(b)-1]) {
			t.Errorf("%x is not the shortest segment", b)
		}
		b[change.offset] = change.value
		if g.Parse(b) {
			t.Errorf("a packet with %s is a segment", name)
		}
	}
}

func TestNothingIsWrittenAfterTheEnd(t *testing.T) {
	for want, end := range map[error]func(*pair, *Stream){
		io.EOF:   func(p *pair, s *Stream) { s.CloseWrite(p.now, prompt) },
		ErrReset: func(p *pair, s *Stream) { s.Reset(p.now, prompt) },
	} {
		p := newPair(t)
		client, server := p.connect(1)
		client.Write(p.now, []byte("before"), prompt)
		end(p, client)
		if n := client.Write(p.now, []byte("after"), prompt); n != 0 {
			t.Errorf("the stream takes %d bytes after %v", n, want)
		}
		p.settle()
		if server.Complete() != (want == io.EOF) {
			t.Errorf("after %v, the stream is complete: %v", want, server.Complete())
		}
		p.wantRead(server, "before", want)
	}
}

// As in TCP, a clean close tells the writer that its bytes have been read.
func TestCloseWithUnreadBytesResets(t *testing.T) {
	for _, reads := range []bool{true, false} {
		p := newPair(t)
		client, server := p.connect(1)
		client.Write(p.now, []byte("bytes"), prompt)
		p.settle()
		if reads {
			p.wantRead(server, "bytes", nil)
		}
		server.CloseWrite(p.now, prompt)
		server.Close(p.now, prompt)
		p.settle()
		if isReset := client.Err() != nil; isReset == reads {
			t.Errorf("the server has read: %v, and the client has %v", reads, client.Err())
		}
	}
}

func TestBytesAfterThePeersEndOfFileResetTheStream(t *testing.T) {
	p := newPair(t)
	client, server := p.connect(1)
	client.CloseWrite(p.now, prompt)
	p.settle()
	late := Segment{
		Key: server.Key(), flags: flagACK, payload: []byte("late"),
		seq: server.peerISN + uint32(server.in.next), ack: server.isn + uint32(server.out.acked),
	}
	if _, err := p.hub.Receive(p.now, &late, true); err != nil {
		t.Fatal(err)
	}
	p.wantRead(server, "", ErrReset)
}

func TestHintIsNotTakenForCredit(t *testing.T) {
	p := newPair(t)
	client, server := p.connect(1)
	client.SetHint(7)
	client.Write(p.now, []byte("bytes"), prompt)
	p.settle()
	p.wantRead(server, "bytes", nil)
	if server.Hint() != 7 {
		t.Errorf("the hint is %d, want 7", server.Hint())
	}
}

// After a restart, only these connections need a reset at the peer.
func TestConnectionsThatAreOpenAtThePeer(t *testing.T) {
	p := newPair(t)
	open, _ := p.connect(1)
	closed, _ := p.connect(2)
	closed.CloseWrite(p.now, prompt)
	p.settle()
	if _, err := p.site.Open(p.now, keyOf(3), prompt); err != nil {
		t.Fatal(err)
	}
	if got := p.site.OpenAtPeer(); len(got) != 1 || got[0] != open.Key() {
		t.Errorf("got %v, want only %v", got, open.Key())
	}
}
