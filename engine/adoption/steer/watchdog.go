package steer

import (
	"errors"
	"net/netip"
	"sync/atomic"
	"time"

	"sheaf/netstack"
)

// This file gives all servers back while the gateway is stuck. The site's steps may then be stuck too, so the watchdog
// removes the rules itself, and uses neither the site's lock nor the gateway's packet paths.

// The gateway is probed every probeInterval, and is stuck once a probe has not returned for stuckTicks intervals. The
// watchdog counts ticks instead of measuring time, so that a freeze of the whole process does not count.
const (
	probeInterval = 2 * time.Second
	stuckTicks    = 4
)

var errStuck = errors.New("the site's gateway has been stuck")

// A health is the watchdog's view of the gateway.
type health int32

const (
	healthy    health = iota
	stuck             // A probe has not returned, and the host has no rules.
	recovering        // The probe has returned, but the steps have yet to move all servers to the direct path.
)

// An atomicHealth is safe for concurrent use.
type atomicHealth struct{ value atomic.Int32 }

func (a *atomicHealth) load() health   { return health(a.value.Load()) }
func (a *atomicHealth) store(h health) { a.value.Store(int32(h)) }

func (a *atomicHealth) change(from, to health) bool {
	return a.value.CompareAndSwap(int32(from), int32(to))
}

// runWatchdog probes the gateway until done is closed.
func (s *Site) runWatchdog(done <-chan struct{}) {
	ticker := time.NewTicker(probeInterval)
	defer ticker.Stop()
	var returned chan struct{} // It is nil unless a probe is running.
	for missed := 0; ; {
		select {
		case <-done:
			return
		case <-returned:
			returned = nil
			missed = 0
			if s.health.change(stuck, recovering) {
				s.cfg.Log.Info("the gateway is no longer stuck")
				s.Wake()
			}
		case <-ticker.C:
			if returned == nil {
				returned = s.startProbe()
				continue
			}
			missed++
			if missed == stuckTicks {
				s.withdraw()
			}
		}
	}
}

// startProbe returns a channel that is closed when the probe has returned, or nil if no server depends on the gateway.
func (s *Site) startProbe() chan struct{} {
	if !s.HasServers() {
		return nil
	}
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		s.cfg.Probe()
		for _, v := range *s.servers.Load() { // A new connection also needs these locks.
			v.carries()
			if v.races != nil {
				v.races.Status()
			}
		}
	}()
	return returned
}

// withdraw resets the clients and removes the rules. It waits neither for the resets nor for the log, because either
// may be what is stuck.
func (s *Site) withdraw() {
	s.health.store(stuck)
	go s.cfg.Log.Error("the gateway is stuck, so adopted servers use the direct path; restart it if this lasts")
	servers := *s.servers.Load()
	for _, v := range servers {
		go s.resetClients(v)
	}
	time.Sleep(roundTime)
	for address := range servers {
		if err := s.setRules(address, nil, false); err != nil {
			s.cfg.Log.Error("cannot change the policy rules for an adopted server", "server", address, "err", err)
		}
	}
	s.Wake()
}

func (s *Site) resetClients(v *server) {
	flows, _ := v.connections(func(client netip.Addr, _ flow) bool { return !v.guests.Has(client) })
	for _, c := range flows {
		s.cfg.ToHost(netstack.AppendReset(nil, c.Remote, c.Local, c.LocalExpects))
	}
}

// setRules calls [Rules.Steer], but installs no rule until the site has recovered from being stuck.
func (s *Site) setRules(server netip.AddrPort, sources []netip.Prefix, allOwn bool) error {
	if s.cfg.Rules == nil {
		return nil
	}
	s.rulesMu.Lock()
	defer s.rulesMu.Unlock()
	if s.whyStuck() != nil {
		sources = nil
		allOwn = false
	}
	return s.cfg.Rules.Steer(server, s.cfg.Guests.omit(sources), allOwn)
}

// whyStuck returns why no subnet is steered at present, or nil.
func (s *Site) whyStuck() error {
	if s.health.load() == healthy {
		return nil
	}
	return errStuck
}

// finishRecovery lets the servers enter the tunnel again once the gateway works and all servers have left the tunnel.
// The devices have connected directly meanwhile, and only the phase of entering resets those connections.
// The caller holds mu.
func (s *Site) finishRecovery() {
	for _, v := range *s.servers.Load() {
		if v.phase != phaseDirect {
			return
		}
	}
	if s.health.change(recovering, healthy) {
		s.replanAt = 0
		s.Wake()
	}
}
