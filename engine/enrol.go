package engine

import (
	"context"
	"net/netip"

	"sheaf/engine/config"
	"sheaf/engine/internal/enrol"
	"sheaf/tunnel"
)

// These types belong to enrolment, which docs/enrolment.md describes.
type (
	// Enrol is the [enrol] table.
	Enrol = config.Enrol
	// EnrolHub is an [[enrol.hub]] table.
	EnrolHub = config.EnrolHub
	// InitOptions describes a new hub.
	InitOptions = enrol.InitOptions
	// Invitation holds the terms of a token.
	Invitation = enrol.Invitation
	// InvitationStore lists and revokes a hub's invitations.
	InvitationStore = enrol.Store
	// Token is what a site needs to enrol.
	Token = enrol.Token
	// JoinOptions describes a site's enrolment.
	JoinOptions = enrol.JoinOptions
	// Grant is what a hub has given to a site.
	Grant = enrol.Grant
)

// ErrHubUnreachable reports that [Join] ran out of time. Repeating it is safe.
var ErrHubUnreachable = enrol.ErrUnreachable

// Init creates a hub's key and configuration, and overwrites nothing.
func Init(o InitOptions) (created bool, err error) { return enrol.Init(o) }

// Invite saves an invitation and returns its token. The invited subnets must not overlap the
// networks that are attached to the hub. The gateway need not be running.
func Invite(cfg *Config, attached []netip.Prefix, inv Invitation) (Token, error) {
	peers, _ := InspectPeers(cfg) // A bad peer file does not stand in the way of other sites.
	return enrol.Invite(cfg, peers, attached, inv)
}

// Invitations returns the store of a hub's invitations.
func Invitations(cfg *Config) (InvitationStore, error) {
	if cfg.Enrol == nil {
		return "", enrol.ErrNotConfigured
	}
	return InvitationStore(cfg.Enrol.Directory), nil
}

// ParseToken parses the text of a token. It ignores case, white space and quotes.
func ParseToken(text string) (Token, error) { return enrol.ParseToken(text) }

// Join enrols a site and creates its key and configuration. It overwrites nothing, retries until
// ctx ends, and can be repeated with the same token.
func Join(ctx context.Context, o JoinOptions) (g *Grant, created bool, err error) {
	return enrol.Join(ctx, o)
}

// openEnrolment creates the enrolment server. It returns nil if the tunnel should not offer it.
func (g *Gateway) openEnrolment() tunnel.EnrolHandler {
	g.enrolment = enrol.NewServer(enrolRoster{g}, g.log)
	if g.cfg.Enrol == nil {
		return nil
	}
	return g.enrolment.Handle
}

// enrolRoster implements [enrol.Roster].
type enrolRoster struct{ *Gateway }

func (r enrolRoster) NameOf(key tunnel.Fingerprint) string {
	if p := r.peers.ByKey(key); p != nil {
		return p.Name
	}
	return ""
}

func (r enrolRoster) HasName(name string) bool { return r.roster.Lookup(name) != nil }

func (r enrolRoster) Prefixes(yield func(netip.Prefix, string) bool) {
	for route := range r.peers.Routes {
		for _, p := range route.Sources {
			if !yield(route.Prefix, p.Name) {
				return
			}
		}
	}
}
