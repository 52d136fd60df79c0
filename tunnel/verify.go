package tunnel

import (
	"context"
	"crypto/tls"
	"fmt"

	"github.com/quic-go/quic-go"

	"sheaf/tunnel/identity"
	"sheaf/tunnel/internal/admission"
	"sheaf/tunnel/internal/socket"
)

// Verify tests the settings of a peer without applying them. It returns nil if the gateway at the
// endpoint proves one of the keys and accepts this gateway's. It opens no lane, so a connection that
// is in use stays as it is, even if it leads to the same gateway. The plain transport proves nothing,
// so the error then matches [ErrConfig].
func (t *Tunnel) Verify(ctx context.Context, peer PeerConfig) error {
	if err := peer.Check(); err != nil {
		return err
	}
	if peer.Endpoint == "" || t.cfg.allows(Plain) {
		return fmt.Errorf("%w: verifying peer %q needs an endpoint and an encrypted transport", ErrConfig, peer.Name)
	}

	id := t.identity.Load()
	x := exchange{cfg: t.cfg, meter: t.meter, account: new(socket.Account), dialogue: verification{}}
	x.cfg.Key = id.Key
	if p := t.Peer(peer.Name); p != nil {
		x.account = &p.account
	}

	x.tls = id.TLSConfig(func(cs tls.ConnectionState) error {
		key, err := identity.PeerFingerprint(cs)
		if err != nil {
			return err
		}
		return checkKey(&peer, key)
	})
	x.tls.NextProtos = append(x.tls.NextProtos, admission.NewToken(id.Fingerprint, peer.Fingerprints[0]).String())

	_, err := x.run(ctx, peer.Endpoint)
	return err
}

// A verification is the dialogue that waits until the listener has accepted or
// refused the client's key. A TLS 1.3 client cannot learn that from the
// handshake.
type verification struct{}

func (verification) overQUIC(ctx context.Context, conn *quic.Conn) ([]byte, error) {
	c := quicConn{Conn: conn}
	_, err := c.readWelcome(ctx)
	return nil, err
}

// overTLS ends the stream where a lane's header is due. A listener that has refused the key has sent an
// alert by then, and any other just closes the connection.
func (verification) overTLS(conn *tls.Conn) ([]byte, error) {
	if err := conn.Handshake(); err != nil {
		return nil, unprovenError{err}
	}

	_ = conn.CloseWrite() // The read reports a failure too, and prefers an alert.
	_, err := conn.Read(make([]byte, 1))
	if tcpAlert(err) != 0 {
		return nil, err
	}
	return nil, nil
}

func (verification) explain(err error, own Fingerprint) error { return dialError(err, own) }
