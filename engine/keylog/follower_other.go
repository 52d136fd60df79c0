//go:build !linux

package keylog

import "fmt"

// A Follower reads nothing on this system, and its status says so.
type Follower struct{ cfg FileConfig }

func newFollower(_ *Store, c FileConfig) *Follower {
	if c.Changed != nil {
		c.Changed(Inspect(c))
	}
	return &Follower{c}
}

// Inspect reports that key logs cannot be followed on this system.
func Inspect(c FileConfig) FileStatus {
	return FileStatus{
		Path:  c.Path,
		Fault: fmt.Errorf("%w: following %s requires Linux; use TLS termination instead", ErrRefused, c.Path),
	}
}

// Look does nothing.
func (*Follower) Look() {}

// Status returns the same result as [Inspect].
func (f *Follower) Status() FileStatus { return Inspect(f.cfg) }

func (*Follower) close() {}
