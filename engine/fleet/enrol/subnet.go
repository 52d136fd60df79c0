package enrol

import (
	"cmp"
	"iter"
	"net/netip"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/internal/base/advice"
	"sheaf/tunnel"
)

// A SiteSubnet is a LAN to add to a site that has joined.
type SiteSubnet struct {
	Site   string
	Subnet netip.Prefix
	Map    netip.Prefix // Map is the range to translate the subnet into, or zero.
}

// AssignSubnet returns the prefix under which the hub will see a subnet. It applies the rules of an
// invitation with the same terms, and saves nothing.
func AssignSubnet(
	cfg *config.Config, peers []config.Peer, attached []netip.Prefix, s SiteSubnet,
) (netip.Prefix, error) {
	if cfg.Enrol == nil {
		return netip.Prefix{}, advice.Errorf(`%w; without it, use "%s" with --save FILE`,
			ErrNotConfigured, advice.Here("sheaf route add"))
	}
	terms := Invitation{
		Name:    s.Site,
		Uses:    1,
		Subnets: []netip.Prefix{s.Subnet},
		Routes:  setkeys.AccessOf(cfg, nil).Routes(),
	}
	if s.Map.IsValid() {
		terms.Map = []netip.Prefix{s.Map}
	}
	err := cmp.Or(
		config.CheckEnrolPrefixes("subnet", terms.Subnets),
		terms.check(),
		terms.checkHub(cfg, attached),
		terms.checkUnclaimed(cfg, peers),
	)
	if err != nil {
		return netip.Prefix{}, err
	}
	l, err := openLeaseLog(Store(cfg.Enrol.Directory))
	if err != nil {
		return netip.Prefix{}, err
	}
	now := time.Now()
	if err := l.refresh(now, readPeers(cfg.PeersDir, reading{}), allowedPrefixes(peers)); err != nil {
		return netip.Prefix{}, err
	}
	return allocator{leaseLog: l, now: now}.place(s.Site, terms.HubPrefixes()[0], s.Subnet.Bits())
}

// checkUnclaimed returns an error if a peer or an open invitation has the prefixes that the terms need.
func (inv *Invitation) checkUnclaimed(cfg *config.Config, peers []config.Peer) error {
	key, err := tunnel.LoadKey(cfg.Key)
	if err != nil {
		return err
	}
	for i := range peers {
		err = cmp.Or(err, inv.checkPeerOverlap(&peers[i]))
	}
	others, _ := Store(cfg.Enrol.Directory).List() // An unreadable invitation admits no site.
	for _, other := range others {
		if other.StateFor(time.Now(), key.Fingerprint()) == stateOpen {
			err = cmp.Or(err, inv.checkOverlap(&other.Invitation))
		}
	}
	return err
}

// allowedPrefixes yields each prefix of the peers, with the name of its peer.
func allowedPrefixes(peers []config.Peer) iter.Seq2[netip.Prefix, string] {
	return func(yield func(netip.Prefix, string) bool) {
		for i := range peers {
			for _, allowed := range peers[i].Allowed {
				if !yield(allowed.Prefix, peers[i].Name) {
					return
				}
			}
		}
	}
}
