package forecast

import "net/netip"

// maxHosts bounds a hopTable. Further hosts are judged by their addresses alone.
const maxHosts = 1 << 16

// A distance says how far apart two hosts are. A capture has no netmasks or routes, so it rests on addresses and TTLs.
type distance int

const (
	unrouted   distance = iota // No router forwards the packets, as with broadcasts, or within one host.
	sameSubnet                 // The hosts are in one /24 or /64.
	sameSite                   // The hosts have private addresses, and at most one router is between them.
	remote
)

// A hopTable has the number of routers between each private address and the place of the capture.
type hopTable map[netip.Addr]int

// add records a packet's sender. Hosts begin with a TTL of 64, 128 or 255.
func (t hopTable) add(sender netip.Addr, ttl uint8) {
	hops := 255 - int(ttl)
	for _, initial := range [...]uint8{128, 64} {
		if ttl <= initial {
			hops = int(initial - ttl)
		}
	}
	least, isKnown := t[sender]
	if (isKnown && hops < least) || (!isKnown && sender.IsPrivate() && len(t) < maxHosts) {
		t[sender] = hops
	}
}

// between returns the distance of two hosts. It is remote unless something shows otherwise.
func (t hopTable) between(a, b netip.Addr) distance {
	hopsA, knowsA := t[a]
	hopsB, knowsB := t[b]
	switch {
	case !a.IsValid() || !b.IsValid():
		return remote
	case a == b || t.isUnrouted(a) || t.isUnrouted(b):
		return unrouted
	case shareSubnet(a, b):
		return sameSubnet
	case knowsA && knowsB && hopsA+hopsB <= 1:
		return sameSite
	}
	return remote
}

// isUnrouted reports whether an address is one of a group, or is valid only on its own link or host.
func (t hopTable) isUnrouted(a netip.Addr) bool {
	if mayBeBroadcast := a.Is4() && a.IsPrivate() && a.As4()[3] == 255; mayBeBroadcast {
		_, hasSent := t[a]
		return !hasSent
	}
	return !a.IsGlobalUnicast()
}

func shareSubnet(a, b netip.Addr) bool {
	if a.Is4() {
		return netip.PrefixFrom(a, 24).Contains(b)
	}
	return netip.PrefixFrom(a, 64).Contains(b)
}
