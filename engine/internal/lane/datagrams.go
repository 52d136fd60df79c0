package lane

import (
	"context"
	"time"

	"sheaf/engine/thin"
	"sheaf/tunnel"
)

// How an epoch drives its thin datagrams. Which frame goes which way is package thin's.

// datagrams run beside a stream: [tunnel.Datagrams], or simulated ones.
type datagrams interface {
	Send(tunnel.Datagram) error
	Received() <-chan tunnel.Datagram
	Expect(number uint64)
}

// datagramsOf returns those of a stream, or nil.
func datagramsOf(s Stream) datagrams {
	if l, ok := s.(*tunnel.Lane); ok && l.Datagrams() != nil {
		return l.Datagrams()
	}
	d, _ := s.(datagrams)
	return d
}

// receive rebuilds what the peer sends in datagrams, until ctx ends.
func (e *epoch) readDatagrams(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case d := <-e.datagrams.Received():
			e.expanding <- struct{}{}
			e.mu.Lock()
			e.thin.Receive(e.lane.Clock(), thin.Datagram(d))
			e.mu.Unlock()
			err := e.expandDatagrams(ctx)
			<-e.expanding
			if err != nil {
				return err
			}
		}
	}
}

// expandDatagrams hands out the packets of the datagrams whose turn has come. The caller is
// expanding.
func (e *epoch) expandDatagrams(ctx context.Context) error {
	for {
		frame, err := e.nextDatagram()
		if frame == nil {
			return blame(err)
		}
		if _, err := e.expand(ctx, frame, false); err != nil {
			return err
		}
	}
}

// nextDatagram returns the frame whose turn it is, if a datagram has brought it. If none has,
// it sees that the writer is awake in time for what has come.
func (e *epoch) nextDatagram() ([]byte, error) {
	if e.thin == nil {
		return nil, nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	frame, err := e.thin.Next()
	if frame == nil && e.thinAt(e.alarm) < e.alarm {
		e.wake()
	}
	return frame, err
}

// answerAt returns by when a frame has to answer the peer's datagrams; sooner than thin
// says where the stall is short, as the peer's may be. mu is held.
func (e *epoch) answerAt() (at time.Duration, ok bool) {
	if e.thin == nil {
		return 0, false
	}
	at, ok = e.thin.AnswerAt()
	return at - max(thin.Hold-e.lane.Stall/4, 0), ok
}

// thinAt returns when datagrams next need the writer, or latest if that is earlier. mu is held.
func (e *epoch) thinAt(latest time.Duration) time.Duration {
	if e.thin == nil {
		return latest
	}
	if at, ok := e.answerAt(); ok {
		latest = min(latest, at)
	}
	if at, ok := e.thin.RepairAt(); ok {
		latest = min(latest, at)
	}
	return latest
}
