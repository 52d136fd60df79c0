//go:build !slim

package netstack

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/internal/base/system"
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
)

const idleSession = 60 * time.Second

// serveUDP returns the function that relays a new session, or nil if a limit is reached.
func (t *Terminator) serveUDP(client, server netip.AddrPort) func(net.Conn, error) {
	owner := t.cfg.Owner(client.Addr())
	if !t.admitSession(owner) {
		return nil
	}
	return func(near net.Conn, err error) {
		defer t.endSession(owner)
		if err != nil {
			return
		}
		defer near.Close()
		if err := t.relaySession(near, client, server); err != nil {
			t.stack.terminals.Failed.Add(1)
		}
	}
}

func (t *Terminator) relaySession(near net.Conn, client, server netip.AddrPort) error {
	ctx, cancel := context.WithTimeout(t.ctx, t.cfg.Limits.DialTimeout)
	far, err := t.connect(ctx, "udp", t.cfg.Map(server))
	cancel()
	if err != nil {
		return err
	}
	var header []byte
	if t.cfg.ProxyProtocol {
		if header, err = relay.UDPProxyHeader(client, server).Format(); err != nil {
			far.Close()
			return err
		}
	}
	t.stack.terminals.Opened.Add(1)
	t.exchange(near, far, header)
	return nil
}

// admitSession reports whether it could reserve memory and one of the owner's slots for a session.
func (t *Terminator) admitSession(owner string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.sessionShares.Take(owner, min(int64(t.cfg.Limits.Sessions-t.sessions), t.stack.memory.Room(budget.SessionCost))) {
		return false
	}
	if !t.stack.memory.Admit(budget.SessionCost) {
		t.sessionShares.Release(owner)
		return false
	}
	t.sessions++
	return true
}

func (t *Terminator) endSession(owner string) {
	t.sessionShares.Release(owner)
	t.mu.Lock()
	t.sessions--
	t.mu.Unlock()
	t.stack.memory.Release(budget.SessionCost)
}

// exchange copies datagrams between a client and a server until the session is idle. It puts header before each
// datagram to the server.
func (t *Terminator) exchange(near, far net.Conn, header []byte) {
	stop := context.AfterFunc(t.ctx, func() { near.Close(); far.Close() })
	defer stop()
	defer far.Close()
	defer near.Close()
	var (
		start = time.Now()
		last  atomic.Int64 // last is the time of the last datagram, in nanoseconds since start.
		ended atomic.Bool
	)
	idle := func() bool { return time.Since(start)-time.Duration(last.Load()) >= t.cfg.Limits.Idle }
	carry := func(dst, src net.Conn, header []byte) {
		c := make([]byte, len(header)+MaxPacket)
		copy(c, header)
		for {
			src.SetReadDeadline(start.Add(time.Duration(last.Load()) + t.cfg.Limits.Idle))
			if ended.Load() {
				return
			}
			n, err := src.Read(c[len(header):])
			switch {
			case err == nil:
				last.Store(int64(time.Since(start)))
				dst.Write(c[:len(header)+n]) // A failed write counts as packet loss.
			case errors.Is(err, system.ECONNREFUSED): // The server refused an earlier datagram, but may come back.
			case isTimeout(err) && !idle(): // The other direction has kept the session alive.
			default:
				ended.Store(true)
				dst.SetReadDeadline(start) // A deadline in the past wakes the other direction.
				return
			}
		}
	}
	var back sync.WaitGroup
	back.Go(func() { carry(near, far, nil) })
	carry(far, near, header)
	back.Wait()
}

func isTimeout(err error) bool {
	var timeout net.Error
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.As(err, &timeout) && timeout.Timeout()
}
