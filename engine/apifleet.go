package engine

import (
	"context"
	"net/netip"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/fleet"
	"sheaf/engine/fleet/enrol"
	"sheaf/engine/fleet/peerdir"
	"sheaf/engine/fleet/settings"
)

// This file continues api.go with what manages a hub's sites.

// These types describe enrolment, as docs/reference/fleet.md does.
type (
	// InitOptions describes a new hub. See [enrol.InitOptions].
	InitOptions = enrol.InitOptions
	// An Invitation holds the terms of a token. See [enrol.Invitation].
	Invitation = enrol.Invitation
	// An InvitationStore is the path of a hub's directory of invitations. See [enrol.Store].
	InvitationStore = enrol.Store
	// A Token is what a site needs to enrol. See [enrol.Token].
	Token = enrol.Token
	// JoinOptions describes a site's enrolment. See [enrol.JoinOptions].
	JoinOptions = enrol.JoinOptions
	// A Grant is what a hub has given to a site. See [enrol.Grant].
	Grant = enrol.Grant
	// Enrol is the [enrol] table. See [config.Enrol].
	Enrol = config.Enrol
	// EnrolHub is an [[enrol.hub]] table. See [config.EnrolHub].
	EnrolHub = config.EnrolHub
)

// ErrHubUnreachable reports that [Join] ran out of time. Repeating it is safe.
var ErrHubUnreachable = enrol.ErrUnreachable

// Init creates a hub's key and configuration, and overwrites nothing.
func Init(o InitOptions) (created bool, err error) { return enrol.Init(o) }

// Invite saves an invitation and returns its token. The invited subnets must not overlap the
// networks that are attached to the hub. The gateway need not be running.
func Invite(cfg *Config, attached []netip.Prefix, inv Invitation) (Token, error) {
	return fleet.Invite(cfg, attached, inv)
}

// InviteReplacement returns a token with which new hardware takes over a peer of the peer
// directory. Using the token revokes the peer's keys, and changes nothing else in its file.
func InviteReplacement(cfg *Config, name string, expires time.Time) (Token, error) {
	return fleet.InviteReplacement(cfg, name, expires)
}

// AssignSubnet returns the prefix under which a hub can see a further subnet of a site. That is a free
// part of mapRange or, if that is zero, the subnet itself. It checks for conflicts as [Invite] does,
// and saves nothing.
//
// Only sheaf itself needs this.
func AssignSubnet(
	cfg *Config, attached []netip.Prefix, site string, subnet, mapRange netip.Prefix,
) (netip.Prefix, error) {
	return fleet.AssignSubnet(cfg, attached, site, subnet, mapRange)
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

// Join enrols a site and creates its key and configuration. It retries until ctx ends, and can be
// repeated with the same token. With a new token from the same hub, it updates the configuration
// that it wrote earlier, and keeps local edits. It overwrites no other file.
func Join(ctx context.Context, o JoinOptions) (g *Grant, created bool, err error) {
	return enrol.Join(ctx, o)
}

// ErrNoPeersDir reports that a peer file is needed, but the configuration does not set peers_dir.
var ErrNoPeersDir = peerdir.ErrNone

// SavePeer is like [Gateway.AddPeer], but is called from outside the gateway's process. It writes the
// file itself, because the gateway may have no write access to the directory. It reports whether a
// running gateway has applied the file. The client may be nil.
func SavePeer(ctx context.Context, cfg *Config, c *Client, p *Peer) (applied bool, err error) {
	return fleet.SavePeer(ctx, cfg, c, p)
}

// ForgetPeer deletes a peer's file and its identities at the broker, and reports whether a running
// gateway has disconnected the peer. The client may be nil.
func ForgetPeer(ctx context.Context, cfg *Config, c *Client, name string) (applied bool, err error) {
	return fleet.ForgetPeer(ctx, cfg, c, name)
}

// InspectPeers returns the peers that a gateway would start with: those of the [[peer]] tables,
// followed by those of the peer directory. It also returns why any file would be left out.
func InspectPeers(cfg *Config) ([]Peer, []error) { return peerdir.InspectPeers(cfg) }

// PeerFileWarnings is like [Config.Warnings] for the peer files that a gateway would apply. Each
// warning starts with the file's path.
//
// Only sheaf itself needs this.
func PeerFileWarnings(cfg *Config) []string {
	dir, err := peerdir.Inspect(cfg)
	if err != nil {
		return nil // InspectPeers reports this.
	}
	return dir.Warnings()
}

// WithHubSettings returns the configuration with which a site would start: its own, with the settings
// that it has stored from its hub. Without settings_from, or after an error, that is cfg itself.
func WithHubSettings(cfg *Config) (*Config, error) { return settings.AtStart(cfg) }
