package tunnel

import "time"

// versionGrace is how long a listener keeps accepting the lanes of an incompatible process, so that
// the process reads the listener's versions even on a lossy link.
const versionGrace = 30 * time.Second

// A versionBar defers the TCP connections of a peer's process that has no wire version in common with
// this gateway. Each of its lanes would cost a handshake, and the process may retry twice a minute.
// The versions of a process never change, and an upgraded gateway is another process, which passes at once.
// The zero value defers nothing.
type versionBar struct {
	instance [8]byte
	since    time.Time // since is when the first lane of that process was declined, or zero.
}

// raise records that a lane of a process was declined for its versions.
func (b *versionBar) raise(now time.Time, process [8]byte) {
	if b.since.IsZero() || b.instance != process {
		*b = versionBar{instance: process, since: now}
	}
}

// check returns a [Deferral] for a barred process, or nil. Each pause is as long as the process has been
// barred, so the pauses double up to versionPauseMax.
func (b *versionBar) check(now time.Time, process [8]byte) error {
	barred := now.Sub(b.since)
	if b.since.IsZero() || b.instance != process || barred < versionGrace {
		return nil
	}
	return &Deferral{Reason: ReasonVersion, RetryAfter: min(barred, versionPauseMax)}
}
