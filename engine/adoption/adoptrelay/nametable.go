package adoptrelay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/internal/base/brokeraddr"
)

const (
	// lookupInterval is how often the names should be looked up.
	lookupInterval = 30 * time.Second
	// addressRetention is how long an address stays after the last answer that had it. It lets the clients' caches expire.
	addressRetention = 5 * time.Minute
	// maxNameAddresses limits the addresses of a name. Further ones are ignored until others have expired.
	maxNameAddresses = 8

	lookupTimeout   = 10 * time.Second
	parallelLookups = 8
)

// A LookupFunc is like [net.Resolver.LookupNetIP].
type LookupFunc func(ctx context.Context, network, host string) ([]netip.Addr, error)

// A nameTable holds the addresses of some names. It is safe for concurrent use.
type nameTable struct {
	lookup LookupFunc
	file   nameFile

	mu    sync.Mutex // mu guards names and file.
	names map[string]*hostName
}

// A hostName is what is known about one host name.
type hostName struct {
	// seen has the time of the last answer with each address.
	seen map[netip.Addr]time.Time
	// asked is set once a look-up has ended, and fault is why the last one found nothing.
	asked bool
	fault error
}

// openNameTable returns a table with the addresses that are stored at path, which may be empty.
// If the file cannot be read, it returns the error together with a usable, empty table.
func openNameTable(path string, lookup LookupFunc) (*nameTable, error) {
	t := &nameTable{lookup: lookup, file: nameFile{path: path}, names: map[string]*hostName{}}
	stored, err := t.file.read()
	for host, addresses := range stored {
		t.names[host] = &hostName{seen: map[netip.Addr]time.Time{}}
		t.names[host].add(addresses, time.Now())
	}
	return t, err
}

// Addresses returns a name's addresses in ascending order, and why its last look-up failed.
func (t *nameTable) Addresses(host string) ([]netip.Addr, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.names[host]
	if n == nil {
		return nil, nil
	}
	return n.addresses(), n.fault
}

// IsNew reports whether a name has no stored addresses and has not been looked up.
func (t *nameTable) IsNew(host string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.names[host]
	return n == nil || (!n.asked && len(n.seen) == 0)
}

// Refresh looks up names, until ctx ends.
func (t *nameTable) Refresh(ctx context.Context, hosts []string) {
	slots := make(chan struct{}, parallelLookups)
	var lookups sync.WaitGroup
	defer lookups.Wait()
	for _, host := range hosts {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		lookups.Go(func() {
			t.refresh(ctx, host)
			<-slots
		})
	}
}

// A lookupAnswer is the result of a look-up for one IP version.
type lookupAnswer struct {
	addresses []netip.Addr
	err       error
}

// isDefinite reports whether the answer lists all addresses of its IP version. That list may be empty.
func (a lookupAnswer) isDefinite() bool {
	dns, ok := errors.AsType[*net.DNSError](a.err)
	return a.err == nil || (ok && dns.IsNotFound) || errors.As(a.err, new(*net.AddrError))
}

// refresh asks for each IP version separately, because a joint look-up hides the failure of one.
func (t *nameTable) refresh(ctx context.Context, host string) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	var v4, v6 lookupAnswer
	var other sync.WaitGroup
	other.Go(func() { v6.addresses, v6.err = t.lookup(ctx, "ip6", host) })
	v4.addresses, v4.err = t.lookup(ctx, "ip4", host)
	other.Wait()

	t.mu.Lock()
	defer t.mu.Unlock()
	if t.names[host] == nil {
		t.names[host] = &hostName{seen: map[netip.Addr]time.Time{}}
	}
	t.names[host].update(v4, v6, time.Now())
}

func (n *hostName) update(v4, v6 lookupAnswer, now time.Time) {
	found := slices.Concat(v4.addresses, v6.addresses)
	n.asked = true
	n.fault = cmp.Or(v4.err, v6.err)
	if len(found) == 0 {
		return
	}
	if !slices.ContainsFunc(found, brokeraddr.IsRemote) {
		n.fault = fmt.Errorf("the name resolves to %v here, which no other host can dial", found[0].Unmap())
		return
	}
	n.fault = nil
	n.add(found, now)
	maps.DeleteFunc(n.seen, func(a netip.Addr, seen time.Time) bool {
		isRefuted := (a.Is4() && v4.isDefinite()) || (a.Is6() && v6.isDefinite())
		return isRefuted && now.Sub(seen) >= addressRetention
	})
	n.add(found, now) // There may be room now.
}

func (n *hostName) add(addresses []netip.Addr, now time.Time) {
	for _, a := range addresses {
		a = a.Unmap()
		if _, known := n.seen[a]; known || (brokeraddr.IsRemote(a) && len(n.seen) < maxNameAddresses) {
			n.seen[a] = now
		}
	}
}

func (n *hostName) addresses() []netip.Addr {
	return slices.SortedFunc(maps.Keys(n.seen), netip.Addr.Compare)
}

// Keep forgets all names except hosts, and stores the addresses if they have changed.
func (t *nameTable) Keep(hosts []string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	kept := map[string]*hostName{}
	stored := map[string][]netip.Addr{}
	for _, host := range hosts {
		n := t.names[host]
		if n == nil {
			continue
		}
		kept[host] = n
		if len(n.seen) > 0 {
			stored[host] = n.addresses()
		}
	}
	t.names = kept
	return t.file.write(stored)
}
