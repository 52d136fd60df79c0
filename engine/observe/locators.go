package observe

import (
	"bytes"
	"net/netip"
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/status"
	"sheaf/parsers/ip"
)

// rtpsMessage returns the payload of a datagram of RTPS, which is the wire protocol of DDS, or nil. Such a message
// starts with its protocol's name (DDSI-RTPS 2.5 section 9.4.4).
func rtpsMessage(h *ip.Header) []byte {
	if h.Proto != ip.UDP || h.Fragment == ip.Later || len(h.Payload()) < header.UDPMinimumSize {
		return nil
	}
	if message := h.Payload()[header.UDPMinimumSize:]; bytes.HasPrefix(message, []byte("RTPS")) {
		return message
	}
	return nil
}

// A MappedHost is a host behind a peer whose address this gateway translates.
type MappedHost struct{ Own, Mapped netip.Addr }

// Locators notices a DDS participant that announces its own address, although this end knows it by another. The others
// then send their replies to an address that leads nowhere. The zero value is ready, and is safe for concurrent use.
type Locators struct {
	mu   sync.Mutex
	last MappedHost
	at   time.Duration
}

// Observe examines a packet from a host with the given own address, after its translation. The packet is borrowed.
func (l *Locators) Observe(now time.Duration, h *ip.Header, own netip.Addr) {
	message := rtpsMessage(h)
	host := MappedHost{Own: own, Mapped: h.Src()}
	if message == nil || host.Own == host.Mapped {
		return
	}
	announcesOwn := hasLocator(message, host.Own)
	announcesMapped := hasLocator(message, host.Mapped)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case announcesMapped && l.last == host:
		l.last = MappedHost{}
	case announcesOwn && !announcesMapped:
		l.last = host
		l.at = now
	}
}

// hasLocator reports whether a message has an address in the form of a locator, which pads IPv4 to 16 bytes with
// leading zeros (DDSI-RTPS 2.5 section 9.3.2).
func hasLocator(message []byte, a netip.Addr) bool {
	locator := a.As16()
	if a.Is4() {
		clear(locator[:12])
	}
	return bytes.Contains(message, locator[:])
}

// Misleading returns the host that has most recently announced only its own address, or zero.
func (l *Locators) Misleading(now time.Duration) MappedHost {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now-l.at >= status.Recent {
		return MappedHost{}
	}
	return l.last
}
