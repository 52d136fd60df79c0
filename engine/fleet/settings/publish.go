package settings

import (
	"strings"

	"sheaf/engine/config"
	"sheaf/engine/config/sitekeys"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// This file reports what has become of a site's settings.

func (s *Site) report() report {
	m := &s.machine
	r := report{id: m.newest().ID(), phase: m.phase, why: printable(m.why), needsSplit: s.effect.needsSplit()}
	if r.phase == phaseCurrent && s.steeredID != r.id { // The hub takes the settings to be in effect only with the rules.
		r.phase = phaseTrying
		r.why = whyAwaitingRules
	}
	if s.applied.ID() == r.id {
		r.kept = s.effect.kept
		if r.phase == phaseCurrent {
			r.why = s.effect.whyDeclined()
		}
		if r.phase == phaseCurrent && s.unadopted != "" {
			r.kept |= sitekeys.KeptAdopt
			r.why = strings.TrimPrefix(r.why+"; "+printable(s.unadopted), "; ")
		}
	}
	return r
}

func (s *Site) ownStatus() *status.Settings {
	if s.machine.newest() == nil {
		return nil
	}
	own := s.report().status()
	if p := s.machine.phase; p == phaseFellBack || p == phaseRefused {
		own.Retry = s.machine.retryAt()
	} else if s.machine.source == "" && own.ID != withdrawal.id.String() {
		// No hub has been heard since the site's file was edited.
		own.State = status.SettingsBehind
	}
	return own
}

// publish passes the site's state to its hubs, its status and its log.
func (s *Site) publish() {
	s.unadopted = s.gateway.Adopt(s.steered(), s.effect.hubs, s.effect.host)
	if !s.gateway.IsAdopting() {
		s.steeredID = s.machine.good.ID()
	}
	own := s.report()
	paths := s.gateway.Paths(s.effect.Config)
	s.eachHub(func(hub *config.Peer, link *Link, _ *tunnel.Peer) {
		link.setPaths(paths)
		if id, ok := s.held[hub.Name]; ok && id != own.id {
			link.follow(s.Wake, report{id: id, phase: phaseHeld, needsSplit: own.needsSplit})
		} else {
			link.follow(s.Wake, own)
		}
	})
	s.status.Store(s.ownStatus())
	if own == s.logged || own.id == (ID{}) {
		return
	}
	s.logged = own
	switch own.phase {
	case phaseCurrent:
		s.log.Info("using the hub's settings", "id", own.id, "kept_local", strings.Join(own.kept.Names(), ","))
		for _, why := range s.effect.declined {
			s.log.Warn("declined a route of the hub", "why", why)
		}
	case phaseTrying:
		if own.awaitsRules() {
			s.log.Info("the new settings take effect once the devices have finished their handshakes", "id", own.id)
		} else {
			s.log.Info("trying new settings from the hub", "id", own.id)
		}
	case phaseFellBack:
		s.log.Warn("returned to the previous settings", "id", own.id, "why", own.why)
	case phaseRefused:
		s.log.Warn("refused the hub's settings", "id", own.id, "why", own.why)
	}
}
