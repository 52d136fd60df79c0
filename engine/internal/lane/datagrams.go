package lane

import (
	"context"
	"time"

	"sheaf/engine/thin"
	"sheaf/tunnel"
)

// datagrams is the part of [tunnel.Datagrams] that an epoch uses. Package thin decides which
// frames travel in them.
type datagrams interface {
	Send(tunnel.Datagram) error
	Received() <-chan tunnel.Datagram
	Expect(number uint64)
}

// datagramsOf returns the datagram channel that accompanies a stream, or nil.
func datagramsOf(s Stream) datagrams {
	if l, ok := s.(*tunnel.Lane); ok && l.Datagrams() != nil {
		return l.Datagrams()
	}
	d, _ := s.(datagrams)
	return d
}

// readDatagrams decodes and delivers the peer's datagrams until ctx ends.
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

// expandDatagrams delivers the datagrams that are next in sequence. The caller holds the
// expanding lock.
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

// nextDatagram returns the next frame in sequence if it has arrived in a datagram. Otherwise
// it wakes the writer if its deadline has moved forward.
func (e *epoch) nextDatagram() ([]byte, error) {
	if e.thin == nil {
		return nil, nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	frame, err := e.thin.Next()
	if frame == nil && e.datagramDeadline() < e.wakeAt {
		e.wake()
	}
	return frame, err
}

// useDatagrams enables thin datagrams before the epoch runs.
func (e *epoch) useDatagrams(d datagrams, padded bool) {
	e.datagrams = d
	e.thin = thin.New(thin.Config{
		RTT:    func() time.Duration { return e.path.RTT },
		Margin: func(bytes int) time.Duration { return repairMargin(e.path, bytes) },
		Padded: padded, Off: e.lane.StreamOnly,
	})
}

// answerAt returns when the peer's datagrams must be acknowledged, or never. A short stall
// time brings that forward, since the peer is probably configured alike. The caller holds mu.
func (e *epoch) answerAt() time.Duration {
	if e.thin != nil {
		if at, ok := e.thin.AnswerAt(); ok {
			return at - max(thin.Hold-reportDelay(e.lane.Stall, e.path), 0)
		}
	}
	return never
}

// datagramDeadline returns when datagrams next need the writer, or never. The caller holds mu.
func (e *epoch) datagramDeadline() time.Duration {
	if e.thin != nil {
		if at, ok := e.thin.RepairAt(); ok {
			return min(at, e.answerAt())
		}
	}
	return e.answerAt()
}
