//go:build !slim

package netstack

import (
	"context"
	"net"
	"net/netip"
	"time"

	hostdial "sheaf/internal/base/dial"
	"sheaf/netstack/internal/packet"
	"sheaf/netstack/internal/relay"
	"sheaf/netstack/internal/udprelay"
)

// idleSession is what RFC 4787 REQ-5 recommends.
const idleSession = 5 * time.Minute

func (t *Terminator) newSessionTable() *udprelay.Table {
	return udprelay.NewTable(udprelay.Config{
		Sessions: min(t.cfg.Limits.Sessions, hostdial.MaxDescriptors()/4), // The other descriptors are for TCP.
		Idle:     t.cfg.Limits.Idle,
		Memory:   t.stack.memory,
		Counters: &t.stack.terminals,
		Owner:    t.cfg.Owner,
		Dial:     t.dialUDP,
		Reply:    t.replyUDP,
	})
}

func (t *Terminator) serveUDP(client, server netip.AddrPort, payload []byte) {
	t.sessions.Send(udprelay.Flow{Client: client, Server: server}, payload)
}

func (t *Terminator) dialUDP(ctx context.Context, f udprelay.Flow) (_ net.Conn, header []byte, err error) {
	if t.cfg.ProxyProtocol {
		if header, err = relay.UDPProxyHeader(f.Client, f.Server).Format(); err != nil {
			return nil, nil, err
		}
	}

	ctx, cancel := context.WithTimeout(ctx, t.cfg.Limits.DialTimeout)
	defer cancel()
	server, err := t.connect(ctx, "udp", t.cfg.Map(f.Server))
	return server, header, err
}

func (t *Terminator) replyUDP(ctx context.Context, f udprelay.Flow, payload []byte) {
	t.stack.ip.SendUDP(ctx, packet.Datagram{From: f.Server, To: f.Client, Payload: payload})
}

// makeRoom evicts UDP sessions in favour of a TCP connection that needs n bytes.
func (s *Stack) makeRoom(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.open {
		if t, ok := c.(*Terminator); ok {
			t.sessions.MakeRoom(n)
		}
	}
}
