package stream

import "testing"

func discardPort(p *pair, port uint16) {
	p.site.DiscardReset(func(key Key) bool { return key == keyOf(port) })
}

// The hub may have all of a discarded stream's bytes, some of them or none.
func TestDiscardedBytesNeverArrive(t *testing.T) {
	for name, send := range map[string]func(p *pair, s *Stream){
		"unsent":             func(p *pair, s *Stream) { s.Write(p.now, []byte("old"), prompt) },
		"lost with an epoch": func(p *pair, s *Stream) { writeAndLose(p, s) },
		"before a FIN": func(p *pair, s *Stream) {
			writeAndLose(p, s)
			s.CloseWrite(p.now, prompt)
		},
		"none": func(*pair, *Stream) {},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t)
			client, server := p.connect(1)
			send(p, client)
			client.Reset(p.now, prompt)
			client.Close(p.now, prompt)
			discardPort(p, 1)
			p.newEpoch()
			p.settle()
			p.wantRead(server, "", ErrReset)
			server.Close(p.now, prompt)
			p.settle()
			p.wantNothingHeld()
		})
	}
}

func writeAndLose(p *pair, s *Stream) {
	s.Write(p.now, []byte("old"), prompt)
	p.send(p.site, 9, false)
}

func TestDiscardedStreamIsNotOpened(t *testing.T) {
	for _, wasSent := range []bool{false, true} {
		p := newPair(t)
		client, _ := p.site.Open(p.now, keyOf(1), prompt)
		client.Write(p.now, []byte("login"), prompt)
		if wasSent {
			p.send(p.site, 9, false)
		}
		client.Close(p.now, prompt)
		discardPort(p, 1)
		p.newEpoch()
		p.settle()
		p.wantNothingHeld()
		p.connect(1)
		if len(p.hub.accepted) != 1 {
			t.Errorf("the hub has accepted %d streams, want only the next one", len(p.hub.accepted))
		}
	}
}

func TestDiscardSparesOtherStreams(t *testing.T) {
	p := newPair(t)
	open, openAtHub := p.connect(1)
	other, otherAtHub := p.connect(2)
	writeAndLose(p, open)
	writeAndLose(p, other)
	other.Reset(p.now, prompt)
	discardPort(p, 1)
	p.newEpoch()
	p.settle()
	p.wantRead(openAtHub, "old", nil)
	p.wantRead(otherAtHub, "old", ErrReset)
}
