package tunnel

import (
	"errors"
	"time"
)

// A gateway that restarts tells its peers so, in ways that need no new version:
//
//   - Over QUIC, it closes the connection with the code of [ReasonShutdown] and the reason phrase restartPhrase.
//     It resets no stream before that, because a stream's reset has no phrase.
//   - Over TCP, it closes each lane with TLS's close_notify instead of a reset. A gateway sends that alert only if it
//     wants another lane, and the kernel does not send it after a crash. The plain transport has no such alert.
//
// A peer that does not know these signs sees an ordinary stop.

const restartPhrase = "restart"

// SetRestarting makes [Tunnel.Close] tell the peers that the gateway's next process follows at once. They then set
// [PeerStatus.BackBy]. It also applies to a lane that is reset with [ReasonShutdown], but not to [Peer.Shutdown].
func (t *Tunnel) SetRestarting() { t.isRestarting.Store(true) }

// goodbye returns the reason that the peers get in place of [ReasonShutdown].
func (t *Tunnel) goodbye() Reason {
	if t.isRestarting.Load() {
		return ReasonRestarting
	}
	return ReasonShutdown
}

// noteEnd looks for the peer's announcement in the error that has ended a lane or a connection. The caller holds mu.
func (p *Peer) noteEnd(err error) {
	if e, ok := errors.AsType[*ResetError](err); ok && e.Remote && e.Reason == ReasonRestarting {
		p.machine.Restarting(time.Now())
	}
}

// noteGracefulClose records that the peer has closed a lane over TCP on purpose.
func (p *Peer) noteGracefulClose() {
	p.event(p.ctx, func(now time.Time) { p.machine.Restarting(now) })
}
