package advice

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"sheaf/engine/status"
	"sheaf/parsers"
)

const (
	// maxSightings bounds the ports that are watched. At the bound, a new one replaces that with the fewest messages.
	maxSightings = 8
	// maxHandshakes is how many servers' ports are remembered from TCP handshakes. The oldest is forgotten first.
	maxHandshakes = 16
	// minMessages keeps a chance match or a single attempt to connect from becoming advice.
	minMessages = 5
	// firstEphemeral is where the clients' ports begin on Linux. RFC 6335 section 6 puts them higher still.
	firstEphemeral = 32768
)

// A sighting counts the messages of a pub-sub protocol on a server's port.
type sighting struct {
	port        uint16
	protocol    parsers.ProtocolID
	messages    uint64
	first, last time.Duration
	link        uint64 // link is what the link had carried at first.
}

// A PortFinder notices pub-sub traffic on ports that are not known as a broker's. It is safe for concurrent use,
// and Advice may be called on a nil PortFinder.
type PortFinder struct {
	registry  *parsers.Registry
	websocket parsers.ProtocolID
	clock     func() time.Duration
	linkBytes func() uint64

	mu         sync.Mutex
	sightings  []sighting
	handshakes [maxHandshakes]uint16 // handshakes has the newest port first.
}

// NewPortFinder returns a PortFinder for one peer. The function linkBytes is as in [New].
func NewPortFinder(registry *parsers.Registry, clock func() time.Duration, linkBytes func() uint64) *PortFinder {
	f := &PortFinder{registry: registry, clock: clock, linkBytes: linkBytes}
	f.websocket, _ = registry.Lookup("websocket")
	return f
}

// Add looks at a packet of the bulk lane, in either direction. The arguments are borrowed for the call.
func (f *PortFinder) Add(seg *parsers.Segment, spans []parsers.Span) {
	if seg.Flags&(parsers.FlagSYN|parsers.FlagACK) == parsers.FlagSYN {
		f.noteHandshake(seg.Key.DstPort)
	}
	var protocol parsers.ProtocolID
	var messages uint64
	for i := range spans {
		if s := &spans[i]; s.At == 0 && f.isPubSub(s.Protocol) {
			protocol = s.Protocol
			messages++
		}
	}
	if messages > 0 {
		f.count(&seg.Key, protocol, messages)
	}
}

// isPubSub leaves out TLS and plain WebSocket, which may carry anything.
func (f *PortFinder) isPubSub(id parsers.ProtocolID) bool {
	return id != parsers.Opaque && id != f.websocket && !f.registry.Encrypted(id)
}

func (f *PortFinder) noteHandshake(port uint16) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Contains(f.handshakes[:], port) {
		copy(f.handshakes[1:], f.handshakes[:])
		f.handshakes[0] = port
	}
}

func (f *PortFinder) count(key *parsers.FlowKey, protocol parsers.ProtocolID, messages uint64) {
	now := f.clock()
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.sightings {
		if s := &f.sightings[i]; s.protocol == protocol && (s.port == key.SrcPort || s.port == key.DstPort) {
			s.messages += messages
			s.last = now
			return
		}
	}
	port := f.serverPort(key)
	if port == 0 {
		return
	}
	f.expire(now)
	if len(f.sightings) == maxSightings {
		slices.SortStableFunc(f.sightings, func(a, b sighting) int { return cmp.Compare(b.messages, a.messages) })
		f.sightings = f.sightings[:maxSightings-1]
	}
	f.sightings = append(f.sightings, sighting{
		port:     port,
		protocol: protocol,
		messages: messages,
		first:    now,
		last:     now,
		link:     f.linkBytes(),
	})
}

// serverPort returns the port of a flow's server, or 0 if nothing shows which end that is. The caller holds mu.
func (f *PortFinder) serverPort(key *parsers.FlowKey) uint16 {
	switch low, high := min(key.SrcPort, key.DstPort), max(key.SrcPort, key.DstPort); {
	case slices.Contains(f.handshakes[:], low), low == high:
		return low
	case slices.Contains(f.handshakes[:], high):
		return high
	case low < firstEphemeral && high >= firstEphemeral:
		return low
	}
	return 0
}

// expire forgets the ports that have fallen silent or have been given a binding. The caller holds mu.
func (f *PortFinder) expire(now time.Duration) {
	f.sightings = slices.DeleteFunc(f.sightings, func(s sighting) bool {
		return now-s.last >= 2*generation || f.registry.IsServerPort(s.port) || f.registry.Bound(s.port) != ""
	})
}

// Advice returns the bindings that the traffic calls for.
func (f *PortFinder) Advice() (list []status.Advice) {
	if f == nil {
		return nil
	}
	now := f.clock()
	link := f.linkBytes()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.expire(now)
	for _, s := range f.sightings {
		if s.messages < minMessages {
			continue
		}
		protocol := f.registry.Protocol(s.protocol)
		gain := "gives it priority over bulk transfers"
		if !protocol.UDP {
			gain += ", and lets it use split mode"
		}
		list = append(list, status.Advice{
			Setting: "protocols", Value: parsers.Binding{Name: protocol.Name, Port: s.port}.String(), Where: "both",
			BytesLink: link - min(s.link, link), Period: now - s.first,
			Text: fmt.Sprintf("Port %d carries %s traffic, but is not known as a broker's port. Naming it %s.",
				s.port, protocol.Name, gain),
		})
	}
	return list
}
