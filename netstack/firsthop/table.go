//go:build !slim

package firsthop

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/cespare/xxhash/v2"

	"sheaf/internal/base/prefixtable"
)

// This file tracks which guest owns each address, and assigns addresses to guests.

// maxClaims limits the IPv6 addresses that a guest may claim. A further claim evicts the oldest. A host with
// temporary addresses (RFC 8981) creates one a day and keeps each for a week. With one overlap and its stable
// address, it needs 9.
const maxClaims = 16

// maxDeclined limits how many addresses a port remembers from DHCPDECLINE messages. They are not offered to that
// port again. Other ports may still get them, because the conflict can only be inside the guest, which is alone on
// its link.
const maxDeclined = 8

// A target is the routing table's entry for a destination address. Packets to an address without an entry leave
// through Read.
type target struct {
	kind kind
	port *port // set if kind is toGuest
}

type kind uint8

const (
	toGuest kind = iota
	toRouter
	toGroup // broadcast and multicast
	toNone  // unroutable addresses, such as link-local and reserved ones
)

// specials lists the prefixes that are never forwarded (RFC 6890), and IPv4-mapped addresses, which must not
// appear in packets (RFC 4291 section 2.5.5.2).
var specials = []netip.Prefix{
	netip.MustParsePrefix("0.0.0.0/8"),
	netip.MustParsePrefix("127.0.0.0/8"),
	netip.MustParsePrefix("169.254.0.0/16"),
	netip.MustParsePrefix("240.0.0.0/4"),
	netip.MustParsePrefix("::/127"),
	netip.MustParsePrefix("fe80::/10"),
	netip.MustParsePrefix("::ffff:0:0/96"),
}

var groups = []netip.Prefix{
	netip.MustParsePrefix("224.0.0.0/4"),
	netip.MustParsePrefix("255.255.255.255/32"),
	netip.MustParsePrefix("ff00::/8"),
}

func special(a netip.Addr) bool {
	return slices.ContainsFunc(specials, func(p netip.Prefix) bool { return p.Contains(a) })
}

// lastAddr returns the last address of an IPv4 prefix.
func lastAddr(p netip.Prefix) netip.Addr {
	first := p.Masked().Addr().As4()
	last := binary.BigEndian.Uint32(first[:]) | uint32(uint64(1)<<(32-p.Bits())-1)
	return addr4(last)
}

func addr4(n uint32) netip.Addr {
	return netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, n)))
}

func hostPrefix(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// fixedTargets returns the initial routing table, which has no guests.
func (r *Router) fixedTargets() *prefixtable.Table[*target] {
	t := &prefixtable.Table[*target]{}
	router := &target{kind: toRouter}
	group := &target{kind: toGroup}
	none := &target{kind: toNone}
	for _, p := range specials {
		t.Insert(p, none)
	}
	for _, p := range groups {
		t.Insert(p, group)
	}
	if p := r.prefix4; p.IsValid() {
		if p.Bits() < 31 { // A /31 has no broadcast address (RFC 3021).
			t.Insert(hostPrefix(p.Masked().Addr()), group) // the obsolete form of broadcast (RFC 1122 section 3.3.6)
			t.Insert(hostPrefix(lastAddr(p)), group)
		}
		t.Insert(hostPrefix(p.Addr()), router)
	}
	if p := r.prefix6; p.IsValid() {
		if p.Bits() < 127 { // A /127 has no anycast address (RFC 6164 section 5.1).
			t.Insert(hostPrefix(p.Masked().Addr()), router) // subnet-router anycast, RFC 4291 section 2.6.1
		}
		t.Insert(hostPrefix(p.Addr()), router)
		t.Insert(hostPrefix(routerLocal), router)
	}
	return t
}

// lookup returns the routing table's entry for a, or nil if there is none.
func (r *Router) lookup(a netip.Addr) *target {
	to, _ := r.table.Load().Lookup(a)
	return to
}

// holder returns the port whose guest owns a, or nil.
func (r *Router) holder(a netip.Addr) *port {
	if to := r.lookup(a); to != nil {
		return to.port
	}
	return nil
}

// inPrefix reports whether an address is in the guests' prefix of its family.
func (r *Router) inPrefix(a netip.Addr) bool {
	return (r.prefix4.IsValid() && r.prefix4.Contains(a)) || (r.prefix6.IsValid() && r.prefix6.Contains(a))
}

// assign routes a to port p, and release removes that route. Their callers must hold r.mu.
func (r *Router) assign(a netip.Addr, p *port) {
	r.table.Store(r.table.Load().With(hostPrefix(a), &p.target))
}

func (r *Router) release(a netip.Addr) { r.table.Store(r.table.Load().Without(hostPrefix(a))) }

// checkPort validates the configuration of a new port. The caller must hold r.mu.
func (r *Router) checkPort(cfg PortConfig) error {
	if cfg.MAC != nil {
		if err := r.checkMAC(cfg.MAC); err != nil {
			return err
		}
	}
	for i, a := range cfg.Addresses {
		to := r.lookup(a)
		switch {
		case !a.IsValid() || a.Zone() != "" || !r.inPrefix(a) || (to != nil && to.kind != toGuest):
			return fmt.Errorf("address %s: %w: use a host address in the guest subnet other than the router's",
				a, ErrAddress)
		case slices.Contains(cfg.Addresses[:i], a):
			return fmt.Errorf("address %s is listed twice: %w: remove one", a, ErrAddress)
		case to != nil && slices.Contains(to.port.configured, a):
			return fmt.Errorf("address %s: %w by port %q: each port needs its own", a, ErrInUse, to.port.name)
		}
	}
	return nil
}

func (r *Router) checkMAC(mac net.HardwareAddr) error {
	if len(mac) != 6 || !hostMAC([6]byte(mac)) {
		return fmt.Errorf(
			"MAC address %s: %w: use a unicast address such as 52:54:00:12:34:01, other than the router's %s",
			mac, ErrMAC, net.HardwareAddr(routerMAC[:]))
	}
	if q := r.macs[[6]byte(mac)]; q != nil && q.defendsMAC() {
		return fmt.Errorf("MAC address %s: %w by port %q: each port needs its own", mac, ErrInUse, q.name)
	}
	return nil
}

// hostMAC reports whether a guest may use mac, which must not be multicast, zero or the router's address.
func hostMAC(mac [6]byte) bool { return mac[0]&1 == 0 && mac != [6]byte{} && mac != routerMAC }

// learn makes mac the guest's MAC address and reports success. It fails if the guest has shown another, or if mac is
// invalid or belongs to another port.
func (p *port) learn(mac [6]byte) bool {
	if !hostMAC(mac) || p.identity.Load().macState != macPresumed {
		return false
	}
	p.router.mu.Lock()
	defer p.router.mu.Unlock()
	q := p.router.macs[mac]
	if p.unplugged || (mac != p.mac && q != nil && q.defendsMAC()) {
		return false
	}
	if mac != p.mac {
		p.yieldMAC()
	}
	p.macState = macLearned
	p.setMAC(mac)
	p.publish()
	return true
}

// setMAC records the guest's MAC address. If the guest uses SLAAC, it also reserves the IPv6 address derived from
// mac (RFC 4862 section 5.5.3). The caller must hold Router.mu.
func (p *port) setMAC(mac [6]byte) {
	p.mac = mac
	p.known = true
	if q := p.router.macs[mac]; q != nil {
		if q == p || q.defendsMAC() {
			return
		}
		q.yieldMAC()
	}
	p.router.macs[mac] = p
	if !p.claims6() {
		return
	}
	a := autoconfigured(p.router.prefix6, mac)
	if p.router.lookup(a) == nil {
		p.derived = a
		p.router.assign(a, p)
	}
}

// autoconfigured returns the modified EUI-64 address for mac in the /64 prefix p (RFC 4291 appendix A).
func autoconfigured(p netip.Prefix, mac [6]byte) netip.Addr {
	a := p.Masked().Addr().As16()
	copy(a[8:], []byte{mac[0] ^ 2, mac[1], mac[2], 0xff, 0xfe, mac[3], mac[4], mac[5]})
	return netip.AddrFrom16(a)
}

// claims6 reports whether the guest may choose its own IPv6 addresses. That requires a /64 prefix, as SLAAC does,
// and no configured IPv6 address.
func (p *port) claims6() bool {
	return p.router.prefix6.IsValid() &&
		p.router.prefix6.Bits() == 64 &&
		!slices.ContainsFunc(p.configured, netip.Addr.Is6)
}

// leases reports whether the guest leases its IPv4 address, which it does if none is configured.
func (p *port) leases() bool {
	return p.router.prefix4.IsValid() && !slices.ContainsFunc(p.configured, netip.Addr.Is4)
}

// adopt tries to assign an unowned address to the guest that has started to use it, and reports success. A free
// IPv6 address goes to the first guest that claims it (RFC 6620). A free IPv4 address becomes the lease of a guest
// that has none, or only a presumed one.
func (p *port) adopt(a netip.Addr) bool {
	r := p.router
	if !r.inPrefix(a) || r.lookup(a) != nil {
		return false
	}
	if a.Is4() {
		return p.leases() && !p.identity.Load().leased && p.adoptLease(a)
	}
	if !p.claims6() || !p.claimLimit.Allow() {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if p.unplugged || r.lookup(a) != nil {
		return false
	}
	if len(p.claims) == maxClaims {
		r.release(p.claims[0])
		p.claims = slices.Delete(p.claims, 0, 1)
	}
	p.claims = append(p.claims, a)
	r.assign(a, p)
	p.publish()
	return true
}

// adoptLease makes a the guest's lease if it is available, and reports success.
func (p *port) adoptLease(a netip.Addr) bool {
	p.router.mu.Lock()
	defer p.router.mu.Unlock()
	if p.unplugged || !p.router.mayLease(p, a) {
		return false
	}
	p.setLease(a)
	return true
}

// setLease replaces the guest's lease with the free address a. The caller must hold Router.mu.
func (p *port) setLease(a netip.Addr) {
	r := p.router
	if p.lease.IsValid() {
		r.release(p.lease)
	}
	if old := r.leased[a]; old != nil {
		old.Lease = netip.Addr{}
		delete(r.leased, a)
	}
	p.lease = a
	p.presumed = netip.Addr{}
	r.assign(a, p)
	p.publish()
}

// withdraw takes a leased or claimed address away from the guest, because another port is configured with it. The
// caller must hold Router.mu.
func (p *port) withdraw(a netip.Addr) {
	p.router.log.Warn("guest address reassigned to the port that has it configured", "port", p.name, "address", a)
	switch {
	case p.lease == a:
		p.lease = netip.Addr{}
		p.presumed = netip.Addr{}
	case p.derived == a:
		p.derived = netip.Addr{}
	default:
		p.claims = slices.DeleteFunc(p.claims, func(b netip.Addr) bool { return a == b })
	}
	p.publish()
}

// offered returns the guest's configured or leased IPv4 address, or the zero Addr if it has none.
func (p *port) offered() netip.Addr {
	for _, a := range p.identity.Load().addresses { // Configured addresses come first.
		if a.Is4() {
			return a
		}
	}
	return netip.Addr{}
}

// renew returns the guest's IPv4 address. If the guest has none, renew leases one, and prefers wanted where
// possible. It returns the zero Addr if no address is available.
func (p *port) renew(wanted netip.Addr) netip.Addr {
	r := p.router
	r.mu.Lock()
	defer r.mu.Unlock()
	if p.presumed.IsValid() {
		p.presumed = netip.Addr{}
		p.publish()
	}
	if a := p.offered(); a.IsValid() || p.unplugged || !p.leases() {
		return a
	}
	a := r.choose(p, wanted)
	if a.IsValid() {
		p.setLease(a)
	}
	return a
}

// releaseLease ends the guest's lease if a is the leased address. A declined address is not offered to this guest
// again.
func (p *port) releaseLease(a netip.Addr, declined bool) {
	r := p.router
	r.mu.Lock()
	defer r.mu.Unlock()
	if p.lease != a || !a.IsValid() || p.unplugged {
		return
	}
	p.lease = netip.Addr{}
	p.presumed = netip.Addr{}
	r.release(a)
	if declined {
		if len(p.declined) == maxDeclined {
			p.declined = slices.Delete(p.declined, 0, 1)
		}
		p.declined = append(p.declined, a)
	}
	p.publish()
}

// isFree reports whether no guest owns an IPv4 address, and the guest of p has not declined it.
// The caller must hold r.mu.
func (r *Router) isFree(p *port, a netip.Addr) bool {
	return r.prefix4.Contains(a) && r.lookup(a) == nil && !slices.Contains(p.declined, a)
}

// mayLease reports whether an address is free, and not reserved for another guest. The lease of an unplugged port
// follows its guest's MAC address, so that a port can be renamed. The caller must hold r.mu.
func (r *Router) mayLease(p *port, a netip.Addr) bool {
	old := r.leased[a]
	return r.isFree(p, a) && (old == nil || old.MAC == p.mac)
}

// choose picks a free IPv4 address for a lease. It prefers the address that the guest asked for. Otherwise it
// searches from a hash of the name, so that most ports keep their address even without a lease file. Former leases
// of unplugged ports are the last resort. The caller must hold r.mu.
func (r *Router) choose(p *port, wanted netip.Addr) netip.Addr {
	if r.mayLease(p, wanted) {
		return wanted
	}
	bits := 32 - r.prefix4.Bits()
	mask := uint32(uint64(1)<<bits - 1)
	network := r.prefix4.Masked().Addr().As4()
	first := binary.BigEndian.Uint32(network[:])
	at := uint32(xxhash.Sum64String(p.name))
	for _, any := range []bool{false, true} {
		for i := range uint64(1) << bits {
			if a := addr4(first | (at+uint32(i))&mask); r.isFree(p, a) && (any || r.leased[a] == nil) {
				return a
			}
		}
	}
	return netip.Addr{}
}
