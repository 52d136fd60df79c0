//go:build !slim

package firsthop

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/versioned"
)

const (
	leaseFileVersion = 1
	// maxLeaseFile allows for maxNames ports with maxClaims addresses each. A larger file is ignored.
	maxLeaseFile = 8 << 20
	// A guest can change its addresses at will, so after saveBurst writes the file is written only once per saveEvery.
	saveBurst = 32
	saveEvery = 30 * time.Second
)

var leaseFormat = versioned.Format{Version: leaseFileVersion, DirMode: 0o755}

// A binding holds the addresses that a port's guest has acquired, as opposed to the configured ones.
type binding struct {
	MAC    storedMAC    `json:"mac,omitzero"`
	Lease  netip.Addr   `json:"lease,omitzero"`
	Claims []netip.Addr `json:"claims,omitempty"` // The slice is immutable.
}

// A storedMAC is a MAC address that JSON shows in its usual notation.
type storedMAC [6]byte

func (m storedMAC) MarshalText() ([]byte, error) { return []byte(net.HardwareAddr(m[:]).String()), nil }

func (m *storedMAC) UnmarshalText(text []byte) error {
	mac, err := net.ParseMAC(string(text))
	if err != nil || len(mac) != len(m) {
		return fmt.Errorf("%.32q: %w", text, ErrMAC)
	}
	*m = storedMAC(mac)
	return nil
}

// storedBindings is the JSON form of a leaseFile.
type storedBindings struct {
	versioned.Version `json:"version"`
	Ports             map[string]binding `json:"ports"`
}

// A leaseFile stores the bindings by port name. It is created when the first guest acquires an address.
type leaseFile struct {
	path    string
	written []byte // written is owned, and is nil if no valid file is known to exist.
}

func parseBindings(text []byte) (map[string]binding, error) {
	var stored storedBindings
	if err := leaseFormat.Unmarshal(text, &stored); err != nil {
		return nil, err
	}
	if len(stored.Ports) > maxNames {
		return nil, fmt.Errorf("it has more than %d ports", maxNames)
	}
	for name, b := range stored.Ports {
		if len(b.Claims) > maxClaims {
			return nil, fmt.Errorf("port %q has more than %d IPv6 addresses", name, maxClaims)
		}
	}
	return stored.Ports, nil
}

func (f *leaseFile) read() (map[string]binding, error) {
	text, err := boundedfile.Read(f.path, maxLeaseFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	bindings, err := parseBindings(text)
	if err == nil {
		f.written = text
	}
	return bindings, err
}

func (f *leaseFile) write(text []byte) error {
	if err := leaseFormat.WriteText(f.path, text); err != nil {
		return err
	}
	f.written = text
	return nil
}

// load creates the records of an earlier run, as if its ports had just been unplugged. It returns the sequence
// number of those records.
func (r *Router) load(f *leaseFile) (unplugged uint64) {
	bindings, err := f.read()
	if err != nil {
		r.log.Warn("cannot read the guests' stored addresses, so they are learned again", "file", f.path, "err", err)
	}
	r.unplugs++
	for _, name := range slices.Sorted(maps.Keys(bindings)) {
		rec := &record{name: name, binding: bindings[name], unplugged: r.unplugs}
		r.names[name] = rec
		if r.prefix4.Contains(rec.Lease) && r.leased[rec.Lease] == nil {
			r.leased[rec.Lease] = rec
		} else {
			rec.Lease = netip.Addr{}
		}
	}
	return r.unplugs
}

// keepStored updates the file until the Router is closed. It forgets the loaded ports that have not returned by the
// time that their guests' leases have run out.
func (r *Router) keepStored(f *leaseFile, loaded uint64) {
	limit := rate.NewLimiter(rate.Every(saveEvery), saveBurst)
	expired := time.After(leaseTime)
	var failure error
	for isLast := false; !isLast; {
		var retry <-chan time.Time
		if failure != nil {
			retry = time.After(saveEvery)
		}
		select {
		case <-expired:
			r.forgetUnplugged(loaded)
		case <-r.rebound:
		case <-retry:
		case <-r.ctx.Done():
			isLast = true
		}
		text, ports := r.marshalBindings()
		if bytes.Equal(text, f.written) || (ports == 0 && f.written == nil) {
			continue
		}
		err := f.write(text)
		if err != nil && failure == nil {
			r.log.Warn("cannot store the guests' addresses, so a restart may change them", "err", err)
		}
		failure = err
		_ = limit.Wait(r.ctx) // It fails only when the Router is closed.
	}
}

// forgetUnplugged deletes the records with the given sequence number.
func (r *Router) forgetUnplugged(unplugged uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, rec := range r.names {
		if rec.unplugged == unplugged {
			delete(r.leased, rec.Lease)
			delete(r.names, name)
		}
	}
}

// marshalBindings returns the text of the file, and the number of ports in it.
func (r *Router) marshalBindings() (text []byte, ports int) {
	stored := storedBindings{Ports: map[string]binding{}}
	r.mu.Lock()
	for name, rec := range r.names {
		if hostMAC(rec.MAC) || rec.Lease.IsValid() || len(rec.Claims) > 0 {
			stored.Ports[name] = rec.binding
		}
	}
	r.mu.Unlock()
	text, _ = leaseFormat.Marshal(&stored) // These types cannot fail.
	return text, len(stored.Ports)
}
