package config

import (
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
)

// PortSet detects conflicts between ports.
//
// Only sheaf itself needs this.
type PortSet struct {
	vm        *VM
	stack     bool // stack is set if the gateway has a userspace stack.
	own       map[netip.Addr]bool
	names     map[string]bool
	paths     map[string]string // This map and the following ones hold port names.
	macs      map[string]string
	addresses map[netip.Addr]string
	cids      map[uint32]string
}

// NewPortSet returns an empty set for a configuration that has a [vm] table.
//
// Only sheaf itself needs this.
func NewPortSet(c *Config) *PortSet {
	t := &PortSet{
		vm:        c.VM,
		stack:     len(c.Forward) > 0 || c.Terminate != nil,
		own:       make(map[netip.Addr]bool),
		names:     make(map[string]bool),
		paths:     make(map[string]string),
		macs:      make(map[string]string),
		addresses: make(map[netip.Addr]string),
		cids:      make(map[uint32]string),
	}
	for _, a := range c.VM.Address {
		t.own[a.Addr()] = true
	}
	return t
}

// Add adds a port, unless it is invalid or conflicts with another.
func (t *PortSet) Add(p *VMPort) error {
	if err := checkPort(p); err != nil {
		return err
	}
	if !t.stack && p.Kind() == KindVsock {
		return fmt.Errorf("at = %q needs [[forward]] from vsock:PORT, which the guest connects to, "+
			"or [terminate] to vsock:GUEST:PORT; neither works with [tun]", p.At)
	}
	path := filepath.Clean(p.Path())
	mac := p.HardwareAddr().String()
	switch {
	case t.names[p.Name]:
		return errors.New("duplicate name: give each port its own name")
	case t.paths[path] != "":
		return fmt.Errorf("at = %q: the socket is already used by port %q: choose another", p.At, t.paths[path])
	case mac != "" && t.macs[mac] != "":
		return fmt.Errorf("mac = %q is already used by port %q: choose another", p.MAC, t.macs[mac])
	case p.CID != 0 && t.cids[p.CID] != "":
		return fmt.Errorf("cid = %d is already used by port %q: choose another", p.CID, t.cids[p.CID])
	}
	for _, a := range p.Addresses() {
		if err := t.checkFree(a); err != nil {
			return err
		}
	}
	t.names[p.Name] = true
	t.paths[path] = p.Name
	if mac != "" {
		t.macs[mac] = p.Name
	}
	if p.CID != 0 {
		t.cids[p.CID] = p.Name
	}
	for _, a := range p.Addresses() {
		t.addresses[a] = p.Name
	}
	return nil
}

// Remove removes a port that was added.
func (t *PortSet) Remove(p *VMPort) {
	delete(t.names, p.Name)
	delete(t.paths, filepath.Clean(p.Path()))
	delete(t.macs, p.HardwareAddr().String())
	delete(t.cids, p.CID)
	for _, a := range p.Addresses() {
		delete(t.addresses, a)
	}
}

// checkFree returns an error if a cannot be assigned to a new guest.
func (t *PortSet) checkFree(a netip.Addr) error {
	for _, network := range t.vm.Address {
		switch {
		case !network.Contains(a):
		case t.own[a]:
			return fmt.Errorf("address %v is the gateway's own [vm] address: choose another", a)
		case isReserved(network.Prefix, a):
			return fmt.Errorf("address %v is a network or broadcast address: choose another", a)
		case t.addresses[a] != "":
			return fmt.Errorf("address %v is already used by port %q: choose another", a, t.addresses[a])
		default:
			return nil
		}
	}
	return fmt.Errorf("address %v is outside the networks of [vm]: expected one in %s",
		a, JoinPrefixes(GuestNetworks(t.vm), " or "))
}
