package split

import (
	"context"
	"io"
	"time"

	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
	"sheaf/internal/base/lifecycle"
)

// This file carries the questions that a site asks before a stream's first byte, and its hub's answers.

// Ask takes ownership of a question, and returns the peer's answer. It fails if the stream ends first.
func (l Leg) Ask(question []byte) (answer []byte, err error) {
	p := l.peer
	p.cfg.Wake()
	now := l.lock()
	defer l.unlock()
	delivery := p.proxy.policy().Prompt()
	delivery.Kind = stream.Request
	l.stream.Post(now, question, delivery)
	p.update(now)
	for {
		if answer, ok := l.stream.Take(); ok {
			return answer, nil
		}
		if l.stream.PeerClosed() || !l.core.IsRelaying() {
			return nil, stream.ErrReset
		}
		p.await(context.Background(), l.stepped.next())
	}
}

// ReportHandshake takes ownership of the message that follows an approval, which may be nil.
// It sends the message unless the stream's bytes or its end have gone first.
func (l Leg) ReportHandshake(report []byte) {
	now := l.lock()
	defer l.unlock()
	if l.stream.IsSilent() {
		l.stream.Post(now, report, l.peer.proxy.policy().Prompt())
	}
}

// Interrupt makes the current or the next call of WaitRead return.
func (l Leg) Interrupt() { lifecycle.Signal(l.readable) }

// NextQuestion waits for the peer's next question, which the caller owns. It returns nil if the stream's bytes come
// first, and an error if the stream or ctx ends first.
func (r *Request) NextQuestion(ctx context.Context) ([]byte, error) {
	c := r.conn
	c.lock()
	defer c.unlock()
	for ctx.Err() == nil {
		question, ok := c.stream.Take()
		switch {
		case ok && (c.stream.HasReceived() || c.stream.Complete()):
			// A report precedes the bytes, and may arrive with them.
			return question, nil
		case c.stream.HasReceived():
			return nil, nil
		case c.stream.PeerClosed() || !c.core.IsRelaying():
			return nil, io.EOF
		case ok:
			return question, nil
		}
		c.peer.await(ctx, c.stepped.next())
	}
	return nil, context.Cause(ctx)
}

// Answer takes ownership of the answer to the latest question, and sends it.
func (r *Request) Answer(answer []byte) {
	c := r.conn
	now := c.lock()
	defer c.unlock()
	c.releaseSlot()
	c.stream.Post(now, answer, c.peer.proxy.policy().Prompt())
}

// endQuestions makes the connection decline the peer's questions from now on.
func (c *conn) endQuestions() {
	c.lock()
	defer c.unlock()
	c.takesQuestions = false
}

// declineQuestion gives the empty answer to a question that nothing at this end waits for.
func (c *conn) declineQuestion(now time.Duration) {
	if c.side != keepalive.Broker || c.takesQuestions || c.stream.Outcome() != stream.Connected {
		return
	}
	if _, ok := c.stream.Take(); ok {
		c.stream.Post(now, nil, c.peer.proxy.policy().Prompt())
	}
}
