package ways

import (
	"net/netip"
	"slices"
	"time"
)

// maxPrograms limits how many programs are distinguished at one address. Further programs count as AnyProgram, so the
// fallback is tried even for a client that looks different on each connection.
const maxPrograms = 8

// A Program identifies client software by a hash of the fields that are the same on all its connections,
// such as the options in its ClientHello.
type Program uint32

// AnyProgram stands for a client whose program has not been identified. A way that is chosen for AnyProgram
// applies to all programs at the address.
const AnyProgram Program = 0

// A Client is a program at an address.
type Client struct {
	Address netip.Addr
	Program Program
}

// A table holds the breakers of a ledger. The zero value is empty.
type table struct {
	byAddress map[netip.Addr][]*breaker
	count     int
}

func (t *table) exactly(c Client) *breaker {
	for _, b := range t.byAddress[c.Address] {
		if b.client == c {
			return b
		}
	}
	return nil
}

// find returns the breaker that determines a client's way, or nil.
func (t *table) find(c Client) *breaker {
	own := t.exactly(c)
	shared := t.exactly(Client{Address: c.Address})
	switch {
	case own != nil && own.state == open:
		return own
	case shared != nil && shared.state == open, own == nil && t.isCrowded(c.Address):
		return shared
	}
	return own
}

func (t *table) isCrowded(address netip.Addr) bool { return len(t.byAddress[address]) >= maxPrograms }

// obtain is like find, but creates a breaker if there is none. If the table is full, the new breaker
// is returned without being stored.
func (t *table) obtain(now time.Duration, c Client) *breaker {
	if b := t.find(c); b != nil {
		return b
	}
	if t.byAddress == nil {
		t.byAddress = map[netip.Addr][]*breaker{}
	}
	if t.count == MaxDevices || t.isCrowded(c.Address) {
		t.remove(func(b *breaker) bool { return b.isIdle(now) })
	}
	if t.isCrowded(c.Address) {
		c.Program = AnyProgram
	}
	b := &breaker{client: c}
	if t.count < MaxDevices {
		t.byAddress[c.Address] = append(t.byAddress[c.Address], b)
		t.count++
	}
	return b
}

func (t *table) remove(matches func(*breaker) bool) {
	for address, all := range t.byAddress {
		rest := slices.DeleteFunc(all, matches)
		t.count -= len(all) - len(rest)
		t.byAddress[address] = rest
		if len(rest) == 0 {
			delete(t.byAddress, address)
		}
	}
}
