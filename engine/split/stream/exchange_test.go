package stream

import (
	"io"
	"testing"
)

func (p *pair) wantMessage(s *Stream, want string) {
	p.t.Helper()
	got, ok := s.Take()
	if _, again := s.Take(); !ok || again || string(got) != want {
		p.t.Fatalf("got the message %.20q, %v, and another: %v; want %.20q", got, ok, again, want)
	}
}

// connectNow is like connect, and also reports the outcome.
func (p *pair) connectNow() (client, server *Stream) {
	client, server = p.connect(1000)
	server.Connect(p.now, prompt)
	p.settle()
	return client, server
}

func TestExchangeSurvivesTheLossOfAnySegment(t *testing.T) {
	for delivered := range 4 {
		for _, answer := range []string{"", "answer"} {
			p := newPair(t)
			cut := func(from *end) {
				p.send(from, delivered, false)
				p.receive(p.other(from))
				p.send(from, 10, false)
				p.newEpoch()
				p.settle()
			}
			client, _ := p.site.Open(p.now, keyOf(1000), prompt)
			client.Post(p.now, []byte("question"), prompt)
			cut(p.site)
			server := p.hub.accepted[0]
			p.wantMessage(server, "question")
			server.Connect(p.now, prompt)
			server.Post(p.now, []byte(answer), prompt)
			server.Write(p.now, []byte("hello"), prompt)
			cut(p.hub)
			p.wantMessage(client, answer)
			p.wantRead(client, "hello", nil)
			if n := client.UnacknowledgedPost() + server.UnacknowledgedPost(); n != 0 {
				t.Errorf("%d bytes are kept", n)
			}
		}
	}
}

// The hub cannot log in at the broker without the report, and resets a stream whose bytes have overtaken it.
func TestReportPrecedesTheBytesAfterAnyLoss(t *testing.T) {
	for delivered := range 3 {
		p := newPair(t)
		client, server := p.connectNow()
		client.Post(p.now, []byte("report"), prompt)
		client.Write(p.now, []byte("login"), prompt)
		p.send(p.site, delivered, false)
		p.receive(p.hub)
		p.send(p.site, 10, false)
		p.newEpoch()
		p.settle()
		p.wantMessage(server, "report")
		p.wantRead(server, "login", nil)
	}
}

func TestQuestionSharesTheFrameOfTheSYN(t *testing.T) {
	p := newPair(t)
	client, _ := p.site.Open(p.now, keyOf(1000), prompt)
	client.Post(p.now, []byte("question"), prompt)
	p.pass(p.site)
	p.wantMessage(p.hub.accepted[0], "question")
}

func TestExchangeIsBounded(t *testing.T) {
	rounds := func(n, question, answer int) func(*pair, *Stream, *Stream) {
		return func(p *pair, client, server *Stream) {
			for range n {
				client.Post(p.now, make([]byte, question), prompt)
				p.settle()
				server.Post(p.now, make([]byte, answer), prompt)
				p.settle()
			}
		}
	}
	for name, c := range map[string]struct {
		run  func(p *pair, client, server *Stream)
		want error
	}{
		"at the bounds": {rounds(MaxQuestions, MaxQuestion, MaxAnswer), nil},
		"a report after the last round": {func(p *pair, client, server *Stream) {
			rounds(MaxQuestions, 1, 1)(p, client, server)
			client.Post(p.now, make([]byte, maxReport), prompt)
		}, nil},
		"a second report":   {rounds(MaxQuestions+2, 0, 0), ErrReset},
		"a further round":   {rounds(MaxQuestions+1, maxReport+1, 1), ErrReset},
		"a longer question": {rounds(1, MaxQuestion+1, 1), ErrReset},
		"a longer answer":   {rounds(1, 1, MaxAnswer+1), ErrReset},
		"an unasked answer": {func(p *pair, _, server *Stream) { server.Post(p.now, nil, prompt) }, ErrReset},
		"two questions": {func(p *pair, client, _ *Stream) {
			client.Post(p.now, nil, prompt)
			p.settle()
			client.Post(p.now, nil, prompt)
		}, ErrReset},
		"a question after bytes": {func(p *pair, client, _ *Stream) {
			client.Write(p.now, []byte("x"), prompt)
			p.settle()
			client.Post(p.now, nil, prompt)
		}, ErrReset},
	} {
		p := newPair(t)
		client, server := p.connectNow()
		c.run(p, client, server)
		p.settle()
		if client.Err() != c.want || server.Err() != c.want {
			t.Errorf("%s: the ends have %v and %v, want %v", name, client.Err(), server.Err(), c.want)
		}
	}
}

func TestOnlyAResetWithoutBytesAbandonsAStream(t *testing.T) {
	for name, c := range map[string]struct {
		text string
		end  error
	}{"nothing": {"", nil}, "a byte": {"x", nil}, "a FIN": {"", io.EOF}} {
		p := newPair(t)
		client, server := p.connectNow()
		client.Write(p.now, []byte(c.text), prompt)
		if c.end == io.EOF {
			client.CloseWrite(p.now, prompt)
		}
		client.Reset(p.now, prompt)
		p.settle()
		if server.WasAbandoned() != (name == "nothing") {
			t.Errorf("after %s: %v", name, server.WasAbandoned())
		}
	}
}

// The device has given up in a gap, so it has got no byte, and its handshake has not failed.
func TestResetBeforeTheAnswerHasArrivedAbandonsNothing(t *testing.T) {
	for _, hasArrived := range []bool{false, true} {
		p := newPair(t)
		client, server := p.connectNow()
		client.Post(p.now, []byte("question"), prompt)
		p.settle()
		server.Post(p.now, []byte("approval"), prompt)
		p.send(p.hub, 9, false)
		if hasArrived {
			p.receive(p.site)
		}
		client.Reset(p.now, prompt)
		p.pass(p.site)
		if server.WasAbandoned() != hasArrived {
			t.Errorf("the answer has arrived: %v, and the stream counts as abandoned: %v", hasArrived, server.WasAbandoned())
		}
	}
}
