package lane

import (
	"errors"
	"sync"

	"sheaf/engine/wire"
)

// isMismatch reports whether the last of some failures in a row shows that the two ends are
// incompatible. A missing Hello does so only if it persists, because a restart or a reset on the path
// looks the same.
func isMismatch(why error, repeats int) bool {
	staysSilent := errors.Is(why, ErrNoHello) && repeats >= unstableFlaps
	return errors.Is(why, wire.ErrHello) || staysSilent
}

// A Mismatch remembers why a peer is incompatible, so that its lanes log the reason only
// once. The zero value means that it is compatible.
type Mismatch struct {
	mu    sync.Mutex
	cause error
}

// record stores the reason and reports whether it is new. ErrNoHello does not replace a more
// specific reason.
func (m *Mismatch) record(err error) bool {
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.cause != nil {
		isRepeat := m.cause.Error() == err.Error()
		isVaguer := errors.Is(err, ErrNoHello)
		if isRepeat || isVaguer {
			return false
		}
	}

	m.cause = err
	return true
}

// resolve clears the reason and reports whether there was one.
func (m *Mismatch) resolve() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	had := m.cause != nil
	m.cause = nil
	return had
}

// Err returns why the peer is incompatible, or nil.
func (m *Mismatch) Err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.cause
}
