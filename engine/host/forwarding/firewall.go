package forwarding

import (
	"cmp"
	"net/netip"
	"sync"
	"sync/atomic"
)

// A Firewall is what the program around the gateway knows about the host's firewall. The zero value drops nothing.
type Firewall struct {
	// Check may be nil. It does not change once the gateway runs.
	Check func(out string, subnet netip.Prefix, server netip.AddrPort) error
	// checkMu serialises the calls of Check.
	checkMu sync.Mutex
	// fault is nil until SetFault is called.
	fault atomic.Pointer[string]
}

// Drops returns why the firewall would not forward a subnet's connections to a server behind an interface, or nil.
func (f *Firewall) Drops(out string, subnet netip.Prefix, server netip.AddrPort) error {
	if f.Check == nil {
		return nil
	}
	f.checkMu.Lock()
	defer f.checkMu.Unlock()
	return f.Check(out, subnet, server)
}

// SetFault records why the firewall cannot be read, or nil if it can. It never blocks, so Check may call it.
func (f *Firewall) SetFault(err error) (hasChanged bool) {
	var fault string
	if err != nil {
		fault = err.Error()
	}
	before := cmp.Or(f.fault.Swap(&fault), new(string))
	return *before != fault
}

// Fault returns why the firewall cannot be read, or "".
func (f *Firewall) Fault() string { return *cmp.Or(f.fault.Load(), new(string)) }

// IsUnread reports whether there is a fault.
func (f *Firewall) IsUnread() bool { return f.Fault() != "" }
