package split

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"net/netip"
	"time"

	"sheaf/internal/core/split/stream"
	"sheaf/netstack"
)

// This file passes a client's ALPN name and certificate fingerprint from the site that terminates its
// TLS to the hub's upstream.

// clientTLSVersion is the first wire version that carries them.
const clientTLSVersion = 9

// announceTLS marks a new stream whose client's TLS ends here, unless the peer is too old. The caller holds mu.
func (p *Peer) announceTLS(s *stream.Stream) {
	if p.version >= clientTLSVersion {
		s.AnnounceTLS()
	}
}

// sendClientTLS describes a completed handshake to the peer. The caller holds the peer's lock.
func (c *conn) sendClientTLS(now time.Duration, state *tls.ConnectionState) {
	client := stream.ClientTLS{Protocol: state.NegotiatedProtocol}
	if len(state.PeerCertificates) > 0 { // crypto/tls has checked the client's signature, with or without a CA.
		client.Fingerprint = sha256.Sum256(state.PeerCertificates[0].Raw)
	}
	c.stream.SetClientTLS(now, client, c.peer.proxy.policy().Open())
}

func (c *conn) wasRejected() bool {
	c.peer.mu.Lock()
	defer c.peer.mu.Unlock()
	return c.stream.ClientRejected()
}

// RemoteTLS implements [netstack.Upstream.RemoteTLS] for the connections that this proxy dials.
func (x *Proxy) RemoteTLS(client, server netip.AddrPort) func(context.Context) (netstack.UpstreamClient, error) {
	p := x.cfg.Route(client.Addr())
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.streamOf(p.keyOf(server, client))
	if s == nil {
		return nil
	}
	if _, announced := s.ClientTLS(); !announced {
		return nil
	}
	return func(ctx context.Context) (netstack.UpstreamClient, error) { return p.awaitClientTLS(ctx, s) }
}

// streamOf also finds a stream that has been reset, because its bytes are still delivered. The caller holds mu.
func (p *Peer) streamOf(key stream.Key) *stream.Stream {
	if s := p.link.Session.Lookup(key); s != nil {
		return s
	}
	for s := range p.conns {
		if s.Key() == key {
			return s
		}
	}
	return nil
}

func (p *Peer) awaitClientTLS(ctx context.Context, s *stream.Stream) (netstack.UpstreamClient, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for ctx.Err() == nil {
		if c, _ := s.ClientTLS(); c != nil {
			return netstack.UpstreamClient{Protocol: c.Protocol, Fingerprint: c.Fingerprint}, nil
		}
		if s.PeerClosed() {
			return netstack.UpstreamClient{}, stream.ErrReset
		}
		p.await(ctx, p.changed.next())
	}
	return netstack.UpstreamClient{}, context.Cause(ctx)
}
