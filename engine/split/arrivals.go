package split

import (
	"encoding/binary"
	"net/netip"
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers/ip"
)

const (
	// arrivalBits sets the size of an arrivalTable.
	arrivalBits = 10
	// maxRelayTime is the age at which an arrival is no longer taken to belong to the bytes that the relay brings.
	maxRelayTime = time.Second
)

// An arrivalTable has the time of each host's latest packet with bytes. The packets arrive in order, but each
// connection's bytes then pass goroutines of their own, which overtake each other on a busy gateway. If two connections
// share a slot, one may seem to have sent later than it did. The table is safe for concurrent use.
type arrivalTable struct {
	latest atomic.Int64
	slots  [1 << arrivalBits]atomic.Int64
}

func (t *arrivalTable) slot(host netip.AddrPort) *atomic.Int64 {
	const goldenRatio = 0x9e3779b1
	address := host.Addr().As16()
	key := binary.BigEndian.Uint32(address[12:])*goldenRatio ^ uint32(host.Port())
	return &t.slots[key*goldenRatio>>(32-arrivalBits)]
}

// hasBytes reports whether a packet is a TCP segment with a payload.
func hasBytes(h *ip.Header) bool {
	segment := header.TCP(h.Payload())
	return h.Proto == ip.TCP && len(segment) > header.TCPMinimumSize && len(segment) > int(segment.DataOffset())
}

// record notes a host's packet. Packets with the same reading of the clock get successive times.
func (t *arrivalTable) record(now time.Duration, host netip.AddrPort) {
	at := max(int64(now), t.latest.Load()+1)
	t.latest.Store(at)
	t.slot(host).Store(at)
}

// of returns when the bytes arrived that the relay has just read from a host. That is now if no packet was seen, as for
// a client that a firewall rule has redirected.
func (t *arrivalTable) of(now time.Duration, host netip.AddrPort) time.Duration {
	if at := time.Duration(t.slot(host).Load()); at != 0 && now-at < maxRelayTime {
		return at
	}
	return now
}
