//go:build linux

package simulate

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"sheaf/internal/base/carryover"
)

// This file has the planned restart, in which a gateway leaves its connections to its next process.

// plannedRestart is what `systemctl restart sheaf` does. The fault's length is the time between the two processes.
var plannedRestart = &kind{name: "planned-restart", cuts: true, process: true, begin: func(_ *fault, s *site) func() {
	s.w.locked(func() { s.departure = &departure{process: s.process} })
	s.stop(false)
	if read(s.w, &s.departure.handover) == nil {
		s.w.find(blame, "%s has left nothing to its next process", s.name)
	}
	return s.start
}}

// A departure is what the service manager and the kernel keep between two processes. The world's mutex guards it.
type departure struct {
	process  *process // process is the old one, whose rules stay.
	handover *carryover.Handover
	queue    [][]byte // queue has the packets that wait in the TUN interface.
}

// stopCause returns the cause with which the context of the site's gateway ends.
func (s *site) stopCause() error {
	d := read(s.w, &s.departure)
	if d == nil {
		return nil
	}
	return &carryover.Restart{Leave: func(h *carryover.Handover) error {
		s.w.locked(func() { d.handover = h })
		return nil
	}}
}

// takeHandover returns what the previous process has left, or nil.
func (s *site) takeHandover() (h *carryover.Handover) {
	s.w.locked(func() {
		if d := s.departure; d != nil {
			h, d.handover = d.handover, nil
		}
	})
	return h
}

// arriveLocked gives a new process the rules and the packets that a planned restart has kept.
func (s *site) arriveLocked(p *process) {
	d := s.departure
	if d == nil {
		return
	}

	s.departure = nil
	p.steered = maps.Clone(d.process.steered)
	for _, packet := range d.queue {
		p.device <- packet
	}
}

// wakeStacksUntilRead lets the paused workers of a gateway's stacks rebuild the saved connections. No packet at the port
// announces that work.
func (p *process) wakeStacksUntilRead(ctx context.Context) {
	for !p.hasRead.Load() && sleep(ctx, 10*time.Microsecond) {
		p.noteTraffic()
	}
}

// restartNotingOutages returns a planned restart that records whether it begins while the first site has no tunnel.
func (t *trial) restartNotingOutages() *kind {
	k := *plannedRestart
	k.begin = func(f *fault, s *site) func() {
		if t.Adoption != nil && !s.w.sites[0].status().Up {
			t.locked(func() { t.restartsInOutages = append(t.restartsInOutages, s.w.now()) })
		}
		return plannedRestart.begin(f, s)
	}
	return &k
}

// possibleStops returns the stops that concern the attempt's site, sorted by their beginning. A planned restart is one
// only in the cases that docs/reference/guarantees.md lists under "When a gateway restarts", and if that gateway has the
// attempt in a socket. Those of the simulated network cannot be passed on.
func (a *attempt) possibleStops() []stop {
	all := a.stopsOf(a.Site)
	for _, f := range a.w.past {
		isInOutage := slices.Contains(a.restartsInOutages, f.at)
		isUnanswered := a.welcomed == 0 || a.welcomed > f.at
		switch {
		case f.name != plannedRestart.name:
		case isInOutage && (a.isHub(f.site) || isUnanswered):
			all = append(all, stop{span: span{f.at, f.end()}, gateway: f.site})
		case a.hasSocketAt(f.site), a.outlastsHandshakeWait(f):
			all = append(all, stop{span: span{f.at, f.end()}, isClean: true, gateway: f.site})
		}
	}
	slices.SortStableFunc(all, func(a, b stop) int { return cmp.Compare(a.from, b.from) })
	return all
}

// outlastsHandshakeWait reports whether one of the attempt's handshakes with a gateway has taken longer than a restart
// waits for it. That of TCP waits for a tunnel that is down, and that of TLS for a slow link.
func (a *attempt) outlastsHandshakeWait(restart fault) bool {
	const wait, handshakeBytes = 3 * sec, 5 * linkMTU
	giveUpAt := restart.at + wait
	hasLateTCP := restart.site == a.Site && giveUpAt < a.connected && a.connected < restart.end()
	isSlow := a.isDecrypted() && a.Link.TransmissionTime(handshakeBytes) >= wait
	hasLateTLS := isSlow && (a.accepted == 0 || a.accepted > giveUpAt)
	return a.began <= restart.at && (hasLateTCP || hasLateTLS)
}

// hasSocketAt reports whether a gateway connects to the attempt's server from a socket of its host.
func (a *attempt) hasSocketAt(gateway int) bool {
	switch {
	case a.isDirect:
		return gateway == a.Site
	case !a.isHub(gateway):
		return false
	}
	keepsAddress := a.mustKeepAddresses() && a.Adoption.Split && a.Adoption.OnHub
	return a.isRelayed() && !keepsAddress
}
