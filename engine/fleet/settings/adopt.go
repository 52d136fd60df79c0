package settings

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/config/sitekeys"
	"sheaf/internal/base/brokeraddr"
)

// A document has at most this many adopted servers, and subnets whose devices use them. [Encode] leaves
// out the rest, whose connections keep their direct path.
const (
	MaxAdopted     = 64
	MaxAdoptedFrom = 64
)

// normalizeAdopted sorts copies of the lists of adopted servers and their clients' subnets, and bounds them.
func normalizeAdopted(s *config.Sites) {
	servers := slices.SortedStableFunc(slices.Values(s.Adopted), func(a, b config.AdoptedServer) int {
		return a.Server.Compare(b.Server)
	})
	servers = slices.CompactFunc(servers, func(a, b config.AdoptedServer) bool { return a.Server == b.Server })
	from := slices.Compact(slices.SortedFunc(slices.Values(s.AdoptedFrom), netip.Prefix.Compare))
	if len(servers) == 0 {
		from = nil
	}
	s.Adopted = servers[:min(len(servers), MaxAdopted)]
	s.AdoptedFrom = from[:min(len(from), MaxAdoptedFrom)]
}

// checkAdopted validates what an untrusted hub has sent.
func checkAdopted(s *config.Sites) error {
	if len(s.Adopted) > MaxAdopted || len(s.AdoptedFrom) > MaxAdoptedFrom {
		return fmt.Errorf("adopt: expected at most %d servers and %d subnets", MaxAdopted, MaxAdoptedFrom)
	}
	for _, adopted := range s.Adopted {
		if a := adopted.Server.Addr(); !brokeraddr.IsRemote(a) || a.Is4In6() || adopted.Server.Port() == 0 {
			return fmt.Errorf("adopt: %v is not the address and port of a remote server", adopted.Server)
		}
	}
	for _, subnet := range s.AdoptedFrom {
		if !subnet.IsValid() || subnet != subnet.Masked() {
			return fmt.Errorf("adopt: %v is not a subnet", subnet)
		}
	}
	return nil
}

// mergeAdopted takes the hub's adopted servers, unless the site's own file declines them.
func (m *merged) mergeAdopted(s *config.Sites) {
	m.Adopted = nil
	m.AdoptedFrom = nil
	switch accepts := *cmp.Or(m.Adopt, new(true)); {
	case len(s.Adopted) == 0:
	case accepts:
		m.Adopted = s.Adopted
		m.AdoptedFrom = s.AdoptedFrom
	default:
		m.kept |= sitekeys.KeptAdopt
	}
}

// steered returns the configuration in effect, without the adopted servers and subnets that only settings on
// trial have. Steering those would reset working connections while the tunnel is down, and again if the trial fails.
// A server that the applied settings lack is given back before they are confirmed, because the hub no longer serves it.
func (s *Site) steered() *config.Config {
	if s.applied.ID() == s.machine.good.ID() {
		return s.effect.Config
	}
	confirmed, _ := s.machine.good.decode()
	cfg := new(*s.effect.Config)
	cfg.Adopted = slices.DeleteFunc(slices.Clone(cfg.Adopted), func(a config.AdoptedServer) bool {
		return !slices.ContainsFunc(confirmed.Adopted, func(c config.AdoptedServer) bool {
			return c.Server == a.Server
		})
	})
	cfg.AdoptedFrom = slices.DeleteFunc(slices.Clone(cfg.AdoptedFrom), func(subnet netip.Prefix) bool {
		return !slices.ContainsFunc(confirmed.AdoptedFrom, subnet.Overlaps)
	})
	return cfg
}
