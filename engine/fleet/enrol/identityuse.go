package enrol

import (
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/fleet/siteidentity"
)

// An IdentityUse says for which of a site's clients the hub presents a certificate to a broker.
type IdentityUse string

const (
	identityUseStrict IdentityUse = "strict" // A device must present that certificate itself.
	identityUseSite   IdentityUse = "site"   // Any client can use the site's identity, if it has exactly one.
	identityUseShared IdentityUse = "shared" // An upstream presents its own certificate for all clients.
)

// IsStrict reports whether the hub presents a certificate only for a device that has presented it.
func (u IdentityUse) IsStrict() bool { return u == identityUseStrict }

// IsShared reports whether the hub presents a certificate of its own for all clients.
func (u IdentityUse) IsShared() bool { return u == identityUseShared }

// identityUse describes a peer in effect. When in doubt, it promises no protection. The caller holds mu.
func (s *Server) identityUse(name string) IdentityUse {
	switch {
	case slices.ContainsFunc(s.cfg.Upstreams, func(u config.Upstream) bool { return u.Certificate != "" }):
		return identityUseShared
	case !slices.ContainsFunc(s.cfg.Upstreams, siteidentity.AppliesTo):
		return ""
	}
	p, _ := s.roster.FilePeer(name) // It is nil after an error.
	if p != nil && p.StrictIdentities {
		return identityUseStrict
	}
	return identityUseSite
}
