package lane

import (
	"context"

	"sheaf/engine/lane/thin"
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
			e.core.Receive(e.lane.Clock(), thin.Datagram(d))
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
	if e.datagrams == nil {
		return nil, nil
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	frame, err := e.core.Next()
	if frame == nil && e.core.DatagramsDue() < e.wakeAt {
		e.wake()
	}
	return frame, err
}
