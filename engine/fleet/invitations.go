package fleet

import (
	"context"
	"net/netip"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/fleet/enrol"
	"sheaf/engine/fleet/peerdir"
	"sheaf/engine/fleet/replica"
)

// Invite is [enrol.Invite] for the peers that the hub's files list.
func Invite(cfg *config.Config, attached []netip.Prefix, inv enrol.Invitation) (enrol.Token, error) {
	return issueToken(cfg, func(peers []config.Peer) (enrol.Token, error) {
		return enrol.Invite(config.Normalize(cfg), peers, attached, inv)
	})
}

// InviteReplacement is [enrol.InviteReplacement] for the peers that the hub's files list.
func InviteReplacement(cfg *config.Config, name string, expires time.Time) (enrol.Token, error) {
	return issueToken(cfg, func(peers []config.Peer) (enrol.Token, error) {
		return enrol.InviteReplacement(config.Normalize(cfg), peers, name, expires)
	})
}

// issueToken calls issue with the hub's peers, while no other process can change them or the invitations.
func issueToken(cfg *config.Config, issue func([]config.Peer) (enrol.Token, error)) (enrol.Token, error) {
	_ = replica.DirOf(cfg).Create() // Saving the invitation reports the error.
	lock, err := replica.LockHub(context.Background(), cfg)
	if err != nil {
		return enrol.Token{}, err
	}
	defer lock.Release()

	peers, _ := peerdir.InspectPeers(cfg) // A bad peer file does not stand in the way of other sites.
	return issue(peers)
}

// AssignSubnet is [enrol.AssignSubnet] for the peers that the hub's files list.
func AssignSubnet(
	cfg *config.Config, attached []netip.Prefix, site string, subnet, mapRange netip.Prefix,
) (netip.Prefix, error) {
	peers, _ := peerdir.InspectPeers(cfg) // The addresses in invalid files are avoided too.
	return enrol.AssignSubnet(config.Normalize(cfg), peers, attached, enrol.SiteSubnet{
		Site:   site,
		Subnet: subnet,
		Map:    mapRange,
	})
}
