package localnet

import (
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	// watchInterval is the time between two looks at a source address that has sockets.
	watchInterval = 500 * time.Millisecond
	// absenceTime is how long a source address may be missing. Some DHCP clients remove and add an address to renew it,
	// and TCP then retransmits what was sent meanwhile.
	absenceTime = 2500 * time.Millisecond
)

// A sourceWatch closes the sockets whose source address the host has lost. The kernel would keep them open, and take
// their bytes for many minutes without delivering any.
//
// It polls, because that needs no privileges and works on every system.
type sourceWatch struct {
	log      *slog.Logger
	isUsable func(source netip.Addr) bool

	// mu guards sockets, which has a key for each running call of watch.
	mu      sync.Mutex
	sockets map[netip.Addr]map[io.Closer]struct{}
}

// add watches a socket until the result is called.
func (w *sourceWatch) add(source netip.Addr, socket io.Closer) (remove func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.sockets[source] == nil {
		w.sockets[source] = make(map[io.Closer]struct{})
		go w.watch(source)
	}
	w.sockets[source][socket] = struct{}{}

	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.sockets[source], socket)
	}
}

// watch returns once an address has no sockets left.
func (w *sourceWatch) watch(source netip.Addr) {
	var missingSince time.Time
	for !w.forgetIfUnused(source) {
		time.Sleep(watchInterval)
		switch {
		case w.isUsable(source):
			missingSince = time.Time{}
		case missingSince.IsZero():
			missingSince = time.Now()
		case time.Since(missingSince) >= absenceTime:
			w.closeAll(source)
		}
	}
}

// forgetIfUnused reports whether an address has no sockets, and then removes its key.
func (w *sourceWatch) forgetIfUnused(source netip.Addr) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.sockets[source]) > 0 {
		return false
	}
	delete(w.sockets, source)
	return true
}

func (w *sourceWatch) closeAll(source netip.Addr) {
	w.mu.Lock()
	lost := w.sockets[source]
	w.sockets[source] = make(map[io.Closer]struct{})
	w.mu.Unlock()

	if len(lost) > 0 {
		w.log.Warn("ending the connections to servers on loopback, because the host has lost their source address",
			"source", source, "connections", len(lost))
	}
	for socket := range lost {
		_ = socket.Close() // Its owner may have closed it just now.
	}
}

// A watchedTCP is a connection that a sourceWatch may close.
type watchedTCP struct {
	*net.TCPConn
	unwatch func()
}

func (c watchedTCP) Close() error {
	c.unwatch()
	return c.TCPConn.Close()
}
