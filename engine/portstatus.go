package engine

import (
	"slices"
	"time"

	"sheaf/engine/internal/config"
	"sheaf/netstack/firsthop"
)

// maxTotals bounds the names of ports whose counters are kept while they are not plugged
// in, at some hundred bytes each. Past it the one that was unplugged first is forgotten,
// and counts from nothing when it comes back.
const maxTotals = 1 << 12

// totals are the counters of ends that are gone, by their ports' names.
type totals struct {
	of    map[string]endStatus
	order []string // of the names, the one that was kept longest first
}

func newTotals() totals { return totals{of: make(map[string]endStatus)} }

// keep adds the counters of an end that is gone.
func (t *totals) keep(name string, s endStatus) {
	sum := t.with(name, s)
	sum.Up, sum.Since, sum.Fault, sum.vsock.Streams = false, time.Time{}, "", 0
	t.of[name] = sum
	t.order = append(slices.DeleteFunc(t.order, func(n string) bool { return n == name }), name)
	if len(t.order) > maxTotals {
		delete(t.of, t.order[0])
		t.order = t.order[1:]
	}
}

// with returns a status with the counters of ends before added to its own.
func (t *totals) with(name string, s endStatus) endStatus {
	before := t.of[name]
	s.Connects += before.Connects
	s.Received += before.Received
	s.Sent += before.Sent
	s.Dropped += before.Dropped
	s.Invalid += before.Invalid
	s.vsock.Calls += before.vsock.Calls
	s.vsock.Dials += before.vsock.Dials
	s.vsock.Refused += before.vsock.Refused
	s.vsock.Violations += before.vsock.Violations
	s.vsock.Overdue += before.vsock.Overdue
	s.vsock.BytesFrom += before.vsock.BytesFrom
	s.vsock.BytesTo += before.vsock.BytesTo
	return s
}

// status returns what there is to tell, nil where there is no [vm].
func (n *guests) status() *GuestsStatus {
	if n == nil {
		return nil
	}
	s := &GuestsStatus{Networks: config.GuestNetworks(n.vm), Ports: n.ports.status(), Spoofed: n.spoofed.Load()}
	n.ports.mu.Lock()
	defer n.ports.mu.Unlock()
	s.Faults = n.ports.files.faults()
	return s
}

// status tells of all ports.
func (p *ports) status() []PortStatus {
	behind := make(map[string]firsthop.PortStatus)
	for _, s := range p.opener.router.Ports() {
		behind[s.Name] = s
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	all := make([]PortStatus, 0, len(p.plugged))
	for _, one := range p.sorted() {
		now := p.totals.with(one.Name, one.end.status())
		s := PortStatus{
			Name: one.Name, At: one.At, Kind: one.Kind(), Dial: one.Dial, From: one.from, CID: one.CID, Link: now.Status,
		}
		if s.Kind == KindVsock {
			s.Vsock = &now.vsock
		}
		if b, ok := behind[one.Name]; ok {
			s.MAC, s.Addresses, s.Counters = b.MAC, b.Addresses, b.Counters
		} else {
			s.Addresses = one.Addresses()
		}
		all = append(all, s)
	}
	return all
}
