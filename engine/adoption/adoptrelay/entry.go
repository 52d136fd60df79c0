package adoptrelay

import (
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync/atomic"

	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/credentials/brokercert"
	"sheaf/engine/fleet/settings"
	"sheaf/engine/status"
	"sheaf/engine/tlsterm"
	"sheaf/netstack"
)

// An entry is one HOST:PORT of the adopt keys. The hub's lock guards all fields except outcomes and certified.
type entry struct {
	server, host string
	port         uint16
	sites        int // sites counts the sites that have the entry.

	standIn *tlsterm.StandIn // standIn is nil without a certificate.
	targets []*target
	// faults says why addresses are missing from targets.
	faults []string
	// isCut is set if a site has had no room for one of the targets since the last reload.
	isCut    bool
	outcomes outcomes
	// certified holds the addresses of the certificate's only name. It is nil unless the decision to sign may depend on
	// them.
	certified atomic.Pointer[resolvedName]
}

// A resolvedName is a host name with its addresses.
type resolvedName struct {
	name      string
	addresses []netip.Addr
}

// A target is one address of an entry, and says how the hub serves it. It is immutable.
type target struct {
	entry *entry
	// server is what the devices dial, and backend what the hub dials for them.
	server, backend netip.AddrPort
	// isRelayed is false if the packets go to the gateway's ports like any others.
	isRelayed bool
	// isOnHost is set if the server runs on this host, and the gateway can pass packets to it.
	isOnHost bool
	// dialsAsDevice is set if the relay connects a stream from its device's address, and not from the hub's.
	dialsAsDevice bool
	standIn       *tlsterm.StandIn
	// hasKeys is set if the hub gets the TLS session keys, from the stand-in or from a [[tls]] table.
	hasKeys bool
	signing signing
}

// signing is the value of the sign key.
type signing uint8

const (
	signForAdoptedNames signing = iota
	signAlways
	signNever
)

func signingOf(table config.Adoption) signing {
	switch {
	case table.Sign == nil:
		return signForAdoptedNames
	case *table.Sign:
		return signAlways
	}
	return signNever
}

// hasStandIn reports whether the entry has a certificate. It is constant in the slim build,
// which thereby leaves out the hub's side of TLS.
func (e *entry) hasStandIn() bool { return netstack.HasStack && e.standIn != nil }

// hasStandIn is like [entry.hasStandIn].
func (t *target) hasStandIn() bool { return netstack.HasStack && t.standIn != nil }

func newEntry(server string) *entry {
	host, service, _ := net.SplitHostPort(server) // The configuration has been validated.
	port, _ := strconv.ParseUint(service, 10, 16)
	return &entry{server: server, host: host, port: uint16(port)}
}

// addressesOf returns the addresses of a host name, or the address that the text is.
func (h *Hub) addressesOf(host string) ([]netip.Addr, error) {
	if a, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{a.Unmap()}, nil
	}
	return h.names.Addresses(host)
}

// update derives an entry's targets from the configuration, the addresses and the host's routes. It reports
// whether they have changed. The caller holds mu.
func (h *Hub) update(e *entry) (changed bool) {
	table := setkeys.AdoptionOf(h.current, e.server)
	e.faults = nil
	h.updateStandIn(e, table)
	e.certified.Store(h.resolveSoleName(e))
	addresses, err := h.addressesOf(e.host)
	if err != nil && len(addresses) > 0 {
		e.faults = append(e.faults,
			fmt.Sprintf("the sites keep its last addresses, because the hub cannot resolve it: %v", err))
	} else if err != nil {
		e.faults = append(e.faults, fmt.Sprintf("the hub cannot resolve it: %v", err))
	}
	to, _ := netip.ParseAddrPort(table.To) // It is zero without that key.
	var targets []*target
	var skipped []string
	for _, a := range addresses {
		t, err := h.targetFor(e, netip.AddrPortFrom(a, e.port), to)
		if err != nil {
			skipped = append(skipped, err.Error())
		} else {
			t.signing = signingOf(table)
			t.dialsAsDevice = table.DeviceAddresses && t.hasStandIn() && h.isOnHost(t.backend)
			targets = append(targets, t)
		}
	}
	if len(targets) == 0 { // It is usual for a hub to lack one IP version.
		e.faults = append(e.faults, skipped...)
	}
	if slices.EqualFunc(targets, e.targets, func(a, b *target) bool { return *a == *b }) {
		return false
	}
	e.targets = targets
	h.cfg.Log.Info("adopted server", "server", e.server, "addresses", e.addresses())
	return true
}

func (h *Hub) updateStandIn(e *entry, table config.Adoption) {
	switch files := setkeys.CertificateFiles(table); {
	case table.Certificate == "":
		e.standIn = nil
	case !netstack.HasStack:
		e.faults = append(e.faults,
			"its TLS stays encrypted, because the slim build has no TLS server; install the full build on the hub")
	case e.standIn == nil:
		e.standIn = tlsterm.NewStandIn(e.server, files, h.cfg.KeyLog, h.cfg.Log)
	default:
		e.standIn.SetFiles(files)
	}
	if e.hasStandIn() {
		e.standIn.SetClientCA(setkeys.ClientCAFiles(table))
	}
}

// resolveSoleName returns the only name of an entry's certificate with that name's known addresses.
// It returns nil if the entry has no certificate, or if the sign key decides. The caller holds mu.
func (h *Hub) resolveSoleName(e *entry) *resolvedName {
	if !e.hasStandIn() || setkeys.AdoptionOf(h.current, e.server).Sign != nil {
		return nil
	}
	leaf := e.standIn.Leaf()
	if leaf == nil {
		return nil
	}
	name := brokercert.SoleName(leaf)
	addresses, _ := h.names.Addresses(name) // As for a server, the last addresses stay valid while the DNS fails.
	return &resolvedName{name, addresses}
}

// soleAddresses returns the addresses of a certificate's only name. A renewal may have changed that name since the
// last look-up.
func (e *entry) soleAddresses(leaf *x509.Certificate) []netip.Addr {
	if r := e.certified.Load(); r != nil && r.name == brokercert.SoleName(leaf) {
		return r.addresses
	}
	return nil
}

// targetFor decides how one address of an entry is served. The caller holds mu.
func (h *Hub) targetFor(e *entry, server, to netip.AddrPort) (*target, error) {
	t := &target{entry: e, server: server, backend: server}
	hasTable, hasKeys := tablesFor(h.cfg.Start, server)
	t.hasKeys = hasKeys
	isTerminated := h.cfg.Start.Terminate != nil && slices.ContainsFunc(h.cfg.Start.Terminate.Prefixes,
		func(p config.Prefix) bool { return p.Contains(server.Addr()) })
	if hasTable || (isTerminated && e.standIn == nil) { // The operator has said where these connections go.
		return t, nil
	}
	if to.IsValid() && h.isTranslated(e, server.Addr(), to.Addr()) {
		t.backend = to
	}
	t.isOnHost = t.backend == server && h.isOnHost(server)
	switch {
	case t.isOnHost && e.standIn == nil:
		return t, nil
	case !h.cfg.Network.Source(net.TCPAddrFromAddrPort(t.backend)).IsValid():
		return nil, fmt.Errorf("the hub has no route to %v", t.backend.Addr())
	case !netstack.HasStack:
		return nil, fmt.Errorf(
			"the slim build cannot relay to %v, and adopts only listeners at the hub's own addresses; install the full build on the hub",
			t.backend)
	}
	if err := h.openStack(); err != nil {
		return nil, err
	}
	t.isRelayed = true
	t.hasKeys = hasKeys || e.standIn != nil
	t.standIn = e.standIn
	return t, nil
}

// isOnHost reports whether a server runs on this host, and the gateway can pass packets to it.
func (h *Hub) isOnHost(server netip.AddrPort) bool {
	return h.cfg.Start.TUN != nil && h.cfg.IsOwn(server.Addr())
}

// tablesFor reports whether an [[upstream]] or [[tls]] table ends the connections to a server in the gateway, and
// whether a [[tls]] table provides their keys.
func tablesFor(cfg *config.Config, server netip.AddrPort) (endsHere, hasKeys bool) {
	for i := range cfg.TLS {
		// The servers were validated earlier.
		if servers, _ := config.TLSServers(&cfg.TLS[i]); slices.Contains(servers, server) {
			return cfg.TLS[i].Certificate != "", true
		}
	}
	return slices.ContainsFunc(cfg.Upstreams, func(u config.Upstream) bool {
		return slices.Contains(u.Addresses(), server)
	}), false
}

// isTranslated reports whether an entry's "to" key applies to the address a. A name may have moved to another host
// since the key was written. For a name, the key therefore applies only while a is the hub's own or public address.
func (h *Hub) isTranslated(e *entry, a, to netip.Addr) bool {
	public, _ := h.addressesOf(setkeys.PublicHost(h.current))
	return !isName(e.host) || (a.Is4() == to.Is4() && (h.cfg.IsOwn(a) || slices.Contains(public, a)))
}

func isName(host string) bool {
	_, err := netip.ParseAddr(host)
	return err != nil && host != ""
}

func (e *entry) addresses() (all []netip.AddrPort) {
	for _, t := range e.targets {
		all = append(all, t.server)
	}
	return all
}

// status describes an entry. The caller holds the hub's lock.
func (e *entry) status() status.AdoptedServer {
	out := status.AdoptedServer{
		Server:    e.server,
		Sites:     e.sites,
		Addresses: e.addresses(),
		Faults:    slices.Clone(e.faults),
	}
	for _, t := range e.targets {
		if (t.isOnHost && !t.isRelayed) || t.dialsAsDevice {
			out.OnHost = append(out.OnHost, t.backend)
		}
	}
	if e.isCut {
		out.Faults = append(out.Faults,
			fmt.Sprintf("some of its addresses stay direct, because a site can adopt at most %d", settings.MaxAdopted))
	}
	e.outcomes.report(&out)
	return out
}
