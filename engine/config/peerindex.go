package config

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"sheaf/tunnel/identity"
	"sheaf/tunnel/peering"
)

// PeerIndex is a set of valid peers that do not conflict with each other or with the rest of a
// configuration. No operation scans the other peers.
//
// Only sheaf itself needs this.
type PeerIndex struct {
	cfg *Config
	// own is the gateway's fingerprint. While it is nil, fingerprints are not compared.
	own *identity.Fingerprint

	byName   map[string]*Peer
	byKey    map[identity.Fingerprint]*Peer
	byPrefix map[netip.Prefix][]*Peer
}

// NewPeerIndex returns an index of the [[peer]] tables of c. The gateway's own fingerprint may be
// zero if it is unknown.
//
// Only sheaf itself needs this.
func NewPeerIndex(c *Config, own identity.Fingerprint) (*PeerIndex, error) {
	return indexTables(c, &own)
}

func indexTables(c *Config, own *identity.Fingerprint) (*PeerIndex, error) {
	x := &PeerIndex{
		cfg: c, own: own,
		byName: map[string]*Peer{}, byKey: map[identity.Fingerprint]*Peer{}, byPrefix: map[netip.Prefix][]*Peer{},
	}
	for i := range c.Peers {
		p := &c.Peers[i]
		if p.Name == "" {
			return nil,
				fmt.Errorf("[[peer]] %d: name is missing: choose any name to identify the peer in status and logs", i+1)
		}
		if err := x.Add(p); errors.Is(err, errNoEndpoint) {
			return nil, fmt.Errorf("[[peer]] %q %w", p.Name, err)
		} else if err != nil {
			return nil, fmt.Errorf("[[peer]] %q: %w", p.Name, err)
		}
	}
	return x, nil
}

// ByName returns the peer with the given name, or nil.
func (x *PeerIndex) ByName(name string) *Peer { return x.byName[name] }

// Add validates a peer and adds it. The peer must not be modified afterwards. An error starts with
// the key that it is about, and leaves the index unchanged.
func (x *PeerIndex) Add(p *Peer) error {
	if err := x.cfg.checkPeer(p); err != nil {
		return err
	}
	if err := x.conflict(p); err != nil {
		return err
	}
	link := TunnelPeer(p)
	if err := x.checkLink(link); err != nil {
		return err
	}
	x.byName[p.Name] = p
	for _, key := range link.Fingerprints {
		x.byKey[key] = p
	}
	for _, a := range p.Allowed {
		x.byPrefix[a.Prefix] = append(x.byPrefix[a.Prefix], p)
	}
	return nil
}

// Remove removes a peer if the index holds it. The peer may be nil.
func (x *PeerIndex) Remove(p *Peer) {
	if p == nil || x.byName[p.Name] != p {
		return
	}
	delete(x.byName, p.Name)
	for _, key := range TunnelPeer(p).Fingerprints {
		delete(x.byKey, key)
	}
	for _, a := range p.Allowed {
		x.byPrefix[a.Prefix] = slices.DeleteFunc(x.byPrefix[a.Prefix], func(other *Peer) bool { return other == p })
		if len(x.byPrefix[a.Prefix]) == 0 {
			delete(x.byPrefix, a.Prefix)
		}
	}
}

// conflict returns an error if p claims a name or a prefix that belongs to another peer.
func (x *PeerIndex) conflict(p *Peer) error {
	if x.byName[p.Name] != nil {
		return errors.New("name appears twice: give each peer its own name")
	}
	for _, a := range p.Allowed {
		if owners := x.byPrefix[a.Prefix]; len(owners) > 0 && (p.Group == "" || p.Group != owners[0].Group) {
			return fmt.Errorf(
				"allowed %v is already assigned to a peer, %q: write it once, or give redundant hubs the same group",
				a.Prefix, owners[0].Name)
		}
	}
	return nil
}

// checkLink returns an error if the tunnel would refuse a peer.
func (x *PeerIndex) checkLink(link peering.PeerConfig) error {
	if x.own == nil {
		return nil
	}
	if err := link.Check(); err != nil {
		return err
	}
	for _, key := range link.Fingerprints {
		if key == *x.own {
			return errors.New(`fingerprint is this gateway's own: expected what "sheaf keygen" printed at the peer`)
		}
		if other := x.byKey[key]; other != nil {
			return fmt.Errorf(
				`fingerprint is already used by %q: give each gateway a key of its own with "sheaf keygen"`,
				other.Name)
		}
	}
	return nil
}
