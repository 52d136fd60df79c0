package restart

import (
	"sheaf/engine/aggregate/seal"
	"sheaf/internal/base/carryover"
)

// shareKeys returns a relay's function so that the lanes have the keys of its client's TLS while it runs. A peer that
// has restarted too has lost them, and the session would then cross the link uncompressed for the rest of its life.
func (a *arrival) shareKeys(saved *carryover.Relay, run func()) func() {
	tcp, tls := saved.Client.TCP, saved.Client.TLS
	if tcp == nil || tls == nil || saved.Owner == carryover.Hosts { // That owner's clients are at this end of the link.
		return run
	}

	forget := a.Keys.Resume(tcp.Remote, tcp.Local, &seal.Session{
		Suite: seal.Suite(tls.Suite),
		In:    seal.Traffic{Material: tls.In.Secret, Near: tls.In.Number},
		Out:   seal.Traffic{Material: tls.Out.Secret, Near: tls.Out.Number},
	})
	return func() {
		defer forget()
		run()
	}
}
