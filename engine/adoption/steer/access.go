package steer

import (
	"net/netip"

	"sheaf/engine/adoption/pathrace"
)

// This file decides which clients have a direct path. A direct leg is the host's own connection, so neither the
// firewall's rules for forwarded packets nor their marks apply to it. It must not give a device a path that the device
// lacks without sheaf.

// An Inspector compares the direct path with the one that a client's own packets would take.
type Inspector interface {
	// Inspect returns which of a client's connections the host permits. Unless that is all of them, it also returns the
	// reason as a clause. It is called concurrently.
	Inspect(client, server netip.AddrPort) (_ pathrace.Access, why string)
}

// Access implements [pathrace.Gate].
func (o raceObserver) Access(client netip.AddrPort) pathrace.Access {
	s := o.site
	v := o.server
	if s.cfg.Paths.IsConfined(client.Addr()) {
		return pathrace.AccessNone
	}

	access := pathrace.AccessAll
	if inspector := s.cfg.Paths.Inspector; inspector != nil {
		var why string
		access, why = inspector.Inspect(client, v.address)
		s.noteLimit(v, client, why)
	}
	if s.needsTLS(v.address) {
		access = max(access, pathrace.AccessTLS)
	}
	return access
}

// A directLimit is the reason why the host limits one client's direct path.
type directLimit struct {
	client netip.AddrPort
	why    string
}

// noteLimit records the result of a client's inspection. The status shows one limit, until its client no longer has it.
func (s *Site) noteLimit(v *server, client netip.AddrPort, why string) {
	v.mu.Lock()
	earlier := v.limit
	if earlier.why == "" || earlier.client == client {
		v.limit = directLimit{client: client, why: why}
	}
	v.mu.Unlock()

	if earlier.why == "" && why != "" {
		s.cfg.Log.Warn("the direct path to an adopted server is limited", "server", v.address, "why", why)
	}
}

// recheckLimit takes a limit out of the status once the host no longer has it.
func (s *Site) recheckLimit(v *server) {
	v.mu.Lock()
	limit := v.limit
	v.mu.Unlock()

	if limit.why != "" {
		_, why := s.cfg.Paths.Inspector.Inspect(limit.client, v.address)
		s.noteLimit(v, limit.client, why)
	}
}

// whyLimited returns the reason for the limit that the status shows, or "".
func (s *server) whyLimited() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.limit.why
}
