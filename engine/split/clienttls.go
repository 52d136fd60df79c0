package split

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"net/netip"
	"time"

	"sheaf/engine/split/stream"
	"sheaf/netstack/tlsproxy"
)

// This file passes a client's ALPN name and certificate fingerprint from the site that terminates its
// TLS to the hub's upstream.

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

// Opener returns the peer for whose stream the proxy is dialling from client to server, or nil. If that peer
// terminates the client's TLS, awaitTLS is [tlsproxy.Upstream.AwaitTLS] for the connection.
func (x *Proxy) Opener(
	client, server netip.AddrPort,
) (p *Peer, awaitTLS func(context.Context) (tlsproxy.UpstreamClient, error)) {
	dialling, ok := x.dialling.Load(stream.Key{Local: server, Remote: client})
	if !ok {
		return nil, nil
	}
	c := dialling.(*conn)
	p = c.peer
	p.mu.Lock()
	defer p.mu.Unlock()
	s := c.stream
	if _, announced := s.ClientTLS(); !announced {
		return p, nil
	}
	return p, func(ctx context.Context) (tlsproxy.UpstreamClient, error) { return p.awaitClientTLS(ctx, s) }
}

func (p *Peer) awaitClientTLS(ctx context.Context, s *stream.Stream) (tlsproxy.UpstreamClient, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for ctx.Err() == nil {
		if c, _ := s.ClientTLS(); c != nil {
			return tlsproxy.UpstreamClient{Protocol: c.Protocol, Fingerprint: c.Fingerprint}, nil
		}
		if s.PeerClosed() {
			return tlsproxy.UpstreamClient{}, stream.ErrReset
		}
		p.await(ctx, p.changed.next())
	}
	return tlsproxy.UpstreamClient{}, context.Cause(ctx)
}
