package adoptrelay

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/base/system"
	"sheaf/netstack"
	"sheaf/netstack/tlsproxy"
)

// outcomes records the hub's attempts to connect for an entry's clients.
type outcomes struct {
	mu       sync.Mutex
	accepted uint64
	// failure is the server's last error, unless a connection to failedAt has succeeded since.
	failure  error
	failedAt netip.AddrPort
	when     time.Time
	// limit is the last error that one of the hub's own limits has caused. A success does not clear it,
	// because a full hub has room for one device whenever another leaves.
	limit   error
	limitAt time.Time
}

// explainLimit returns which of the hub's limits has caused an error and how to raise it, or nil if none has.
func explainLimit(err error) error {
	switch {
	case errors.Is(err, tlsproxy.ErrUpstreamLimit), errors.Is(err, netstack.ErrFull):
		return fmt.Errorf("the hub has reached its memory limit (%w); raise the service's MemoryMax, or the keys in [memory]", err)
	case system.LacksDescriptors(err):
		return fmt.Errorf("the hub has reached its limit of open files (%w); raise the service's LimitNOFILE, or ulimit -n", err)
	case errors.Is(err, system.EADDRNOTAVAIL):
		return fmt.Errorf("the hub has no free port for this server (%w); widen net.ipv4.ip_local_port_range", err)
	}
	return nil
}

// count records one attempt. If the attempt is the first of a series of failures, count returns the error to log.
func (o *outcomes) count(server netip.AddrPort, err error) (first error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch limit := explainLimit(err); {
	case errors.Is(err, context.Canceled):
	case limit != nil:
		if !o.isFull() {
			first = limit
		}
		o.limit = limit
		o.limitAt = time.Now()
	case err != nil:
		if o.failure == nil {
			first = err
		}
		o.failure = err
		o.failedAt = server
		o.when = time.Now()
	case server == o.failedAt:
		o.failure = nil
		fallthrough
	default:
		o.accepted++
	}
	return first
}

// isFull reports whether the hub has recently reached one of its limits. The caller holds mu.
func (o *outcomes) isFull() bool { return time.Since(o.limitAt) < status.Recent }

// report adds the count and the faults to a status. out.Addresses must be set.
func (o *outcomes) report(out *status.AdoptedServer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	out.Connections = o.accepted
	if o.isFull() {
		out.LimitFault = o.limit.Error()
		out.Faults = append(out.Faults, out.LimitFault)
	}
	if o.failure != nil && slices.Contains(out.Addresses, o.failedAt) {
		out.ConnectionFault = fmt.Sprintf("the hub's connection failed at %s UTC: %v",
			o.when.UTC().Format(time.DateTime), o.failure)
		out.Faults = append(out.Faults, out.ConnectionFault)
	}
}
