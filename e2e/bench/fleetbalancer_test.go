//go:build linux

package bench

import (
	"fmt"
	"strings"

	"sheaf/e2e/internal/lab"
)

// A balancer passes the packets that a fleet sends to a router's WAN address on to replicas. It keeps no
// state: a hash of the source address selects a bucket, and each bucket belongs to a replica.
type balancer struct {
	site *lab.Site
	// buckets can be divided evenly among up to four replicas.
	buckets [12]*lab.Gateway
}

func newBalancer(s *lab.Site) *balancer {
	// The replicas are on the sites' Ethernet segment, where a redirect would bypass the balancer.
	s.Router.Sysctl("net.ipv4.conf.all.send_redirects=0", "net.ipv4.conf.wan0.send_redirects=0")
	s.Router.Run("nft", fmt.Sprintf(`table ip balancer {
		chain requests { type filter hook prerouting priority raw; }
		chain replies { type filter hook postrouting priority 0; ip daddr %v ip saddr set %v; }
	}`, fleetWANs, s.WAN4))
	return &balancer{site: s}
}

// reassign deals the buckets of one replica out to others, and leaves the remaining buckets alone. At first,
// all buckets belong to nil.
func (b *balancer) reassign(from *lab.Gateway, to []*lab.Gateway) {
	var elements []string
	dealt := 0
	for i := range b.buckets {
		if b.buckets[i] == from {
			b.buckets[i] = to[dealt%len(to)]
			dealt++
		}
		elements = append(elements, fmt.Sprintf("%d : %v", i, b.buckets[i].Site.WAN4))
	}
	// Without a seed, each new rule would hash differently.
	b.site.Router.Run("nft", fmt.Sprintf(`flush chain ip balancer requests
		add rule ip balancer requests ip saddr %v ip daddr %v ip daddr set jhash ip saddr mod %d seed 1 map { %s }`,
		fleetWANs, b.site.WAN4, len(b.buckets), strings.Join(elements, ", ")))
}
