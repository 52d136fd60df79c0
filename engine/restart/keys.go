package restart

import (
	"slices"

	"sheaf/engine/aggregate/seal"
	"sheaf/engine/split"
	"sheaf/internal/base/carryover"
	"sheaf/netstack"
)

// needsKeyLog reports whether the lanes decrypt a relay's connection with keys from a key log. The next process could not
// find those keys without the handshake, so the client must connect again.
func (d *Departure) needsKeyLog(r *netstack.Relay) bool {
	_, server := r.Addrs()
	isLogged := func(base carryover.Part) bool { return d.Keys.HasKeyLog(split.ServerOf(base)) }
	return d.Keys.HasKeyLog(server) || slices.ContainsFunc(r.Bases(), isLogged)
}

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
