package lane

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"sheaf/engine/lane/lanecore"
	"sheaf/engine/wire"
	"sheaf/tunnel"
)

// ErrSilent means that the peer opened a lane and sent no Hello.
var ErrSilent = fmt.Errorf("timed out waiting for the peer's Hello: %w", tunnel.ReasonStalled)

// Handshake checks that the program at the other end of a new lane is compatible. Unlike a
// running Lane, it does not wait for an outage to end.
func Handshake(l *tunnel.Lane) error {
	timeout := time.AfterFunc(helloTimeout(l.Path()), func() { l.Reset(ErrSilent) })
	_, _, err := handshake(l, NewHello([8]byte{}, false))
	if !timeout.Stop() {
		return ErrSilent
	}
	return err
}

// NewHello returns the Hello of this program. The instance identifies the process, and ends
// says whether TCP connections end with it.
func NewHello(instance [8]byte, ends bool) wire.Hello {
	return wire.Hello{
		Min:      wire.MinVersion,
		Max:      wire.Version,
		Limits:   wire.DefaultLimits,
		Instance: instance,
		Ends:     ends,
	}
}

// handshake exchanges Hellos and returns the peer's, with the agreed limits. An error wraps
// the [tunnel.Reason] to send to the peer.
func handshake(s Stream, own wire.Hello) (theirs wire.Hello, limits wire.Limits, err error) {
	_ = s.SetWriteDeadline(time.Now().Add(helloTimeout(s.Path())))
	_, unsent := s.Write(wire.AppendHello(nil, own))

	// The write fails if the peer has already declined the lane. Its Hello then shows why.
	theirs, err = readHello(s)
	if errors.Is(err, wire.ErrHello) {
		return theirs, limits, fmt.Errorf("%w: %w: %w", ErrPeer, tunnel.ReasonProtocol, err)
	}
	if err != nil {
		return theirs, limits, noHello(cmp.Or(unsent, err))
	}

	_, limits, err = wire.Negotiate(own, theirs)
	if e, ok := errors.AsType[*wire.VersionError](err); ok {
		return theirs, limits, fmt.Errorf("%w: %w", tunnel.ReasonVersion, e)
	}
	if err != nil {
		return theirs, limits, fmt.Errorf("%w: %w: %w", ErrPeer, tunnel.ReasonLimit, err)
	}
	if unsent != nil {
		return theirs, limits, noHello(unsent)
	}

	_ = s.SetReadDeadline(time.Time{})
	return theirs, limits, nil
}

// readHello reads the peer's Hello. It rejects anything else at the first wrong byte.
func readHello(s Stream) (wire.Hello, error) {
	var buf [wire.HelloLen]byte
	var stall lanecore.StallTimer
	for n := 0; ; {
		h, _, err := wire.ParseHello(buf[:n])
		if err == nil || !errors.Is(err, wire.ErrShort) {
			return h, err
		}

		_ = s.SetReadDeadline(time.Now().Add(lanecore.StallCheckInterval(minHelloTimeout, s.Path())))
		got, err := s.Read(buf[n:])
		n += got
		if errors.Is(err, os.ErrDeadlineExceeded) && !stall.Check(0, s.Path()) {
			continue
		}
		if got == 0 && err != nil {
			return wire.Hello{}, err
		}
	}
}

// ErrNoHello means that the peer closed a lane without a Hello or a reason.
var ErrNoHello = errors.New("the peer closed the lane without a Hello; it may run another version")

// noHello explains why the peer's Hello is missing. An incompatible peer normally sends its
// Hello before it declines.
func noHello(err error) error {
	reset, ok := errors.AsType[*tunnel.ResetError](err)
	if ok && reset.Remote {
		switch reset.Reason {
		case tunnel.ReasonVersion, tunnel.ReasonProtocol, tunnel.ReasonLimit:
			return fmt.Errorf("%w: %w", wire.ErrHello, err)
		case tunnel.ReasonUnknown:
			return fmt.Errorf("%w: %w", ErrNoHello, err)
		}
	}

	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return ErrSilent
	case err == io.EOF:
		return fmt.Errorf("%w: %w", ErrNoHello, err)
	}
	return fmt.Errorf("handshake: %w", err)
}
