package tlsproxy

import (
	"context"
	"crypto/tls"
	"errors"
	"io"

	"sheaf/internal/base/carryover"
	"sheaf/netstack/internal/relay"
)

// errHelloRead stops crypto/tls once it has parsed a ClientHello, or has read too much to find one.
var errHelloRead = errors.New("the client's first flight has been read")

var (
	errNoHello      = errors.New("the device does not begin with a ClientHello")
	errSmallRecords = errors.New(
		"the device asks for a fragment length or record size that is too small for the certificates")
)

// A firstFlight is what a client has sent before any answer.
type firstFlight struct {
	bytes []byte               // bytes is owned.
	hello *tls.ClientHelloInfo // hello is nil unless the bytes start with a ClientHello.
}

// readFirstFlight reads until it is known whether a client starts with a ClientHello. It resets the client when ctx
// ends. The settings are those with which the hello's methods compare it.
func readFirstFlight(ctx context.Context, own *tls.Config, client relay.Stream) (f firstFlight) {
	defer context.AfterFunc(ctx, client.Reset)()
	reader := &helloReader{stream: client, handshaking: true}
	var first [1]byte
	if _, err := io.ReadFull(reader, first[:]); err == nil && first[0] == HandshakeRecord {
		reader.unread = first[:]
		parser := own.Clone()
		parser.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			f.hello = hello
			return nil, errHelloRead
		}
		_ = tls.Server(reader, parser).Handshake() // It always fails. The relay finds a broken stream again.
	}
	f.bytes = reader.flight
	return f
}

// replay returns a stream that yields the flight before the client's further bytes.
func (f firstFlight) replay(client relay.Stream) relay.Stream {
	return &replayedStream{Stream: client, unread: f.bytes}
}

// checkAnswerable returns an error unless the flight is a ClientHello whose sender has room
// for the gateway's certificates.
func (f firstFlight) checkAnswerable(own *tls.Config) error {
	switch {
	case f.hello == nil:
		return errNoHello
	case !ChainFits(own.Certificates[0].Certificate, RecordLimit(f.bytes)):
		return errSmallRecords
	}
	return nil
}

// A helloReader lets crypto/tls parse a ClientHello without answering it. All that it reads is kept in flight.
type helloReader struct {
	streamConn
	unread []byte // unread has been read from the stream already.
}

func (r *helloReader) Read(b []byte) (int, error) {
	if len(r.unread) > 0 {
		n := copy(b, r.unread)
		r.unread = r.unread[n:]
		return n, nil
	}
	room := MaxFirstFlight - len(r.flight)
	if room == 0 {
		return 0, errHelloRead
	}
	return r.streamConn.Read(b[:min(len(b), room)])
}

func (r *helloReader) Write(b []byte) (int, error) { return len(b), nil }

// A replayedStream yields some bytes before those of its stream.
type replayedStream struct {
	relay.Stream
	unread []byte // unread is owned.
}

func (s *replayedStream) TryRead(b []byte) (int, error) {
	if len(s.unread) == 0 {
		s.unread = nil
		return s.Stream.TryRead(b)
	}
	n := copy(b, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

func (s *replayedStream) Flush() { relay.Flush(s.Stream) }

// Parts implements [carryover.Saver].
func (s *replayedStream) Parts() []carryover.Part {
	return carryover.PartsOf(s.Stream, carryover.SaveFunc(func(to carryover.Slot) error {
		to.Own.Unread = append(to.Own.Unread, s.unread...)
		return nil
	}))
}

func (s *replayedStream) WaitRead() error {
	if len(s.unread) > 0 {
		return nil
	}
	return s.Stream.WaitRead()
}
