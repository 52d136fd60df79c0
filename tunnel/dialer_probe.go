package tunnel

import (
	"context"
	"io"
	"net/netip"
	"time"

	"sheaf/tunnel/internal/liveness"
	"sheaf/tunnel/internal/socket"
)

// This file has a dialer's probes, which ask whether the peer is at an address.

// probe asks whether the peer is at an address, with a signal or with a TCP connection.
func (d *dialer) probe(a liveness.Action, to netip.AddrPort) {
	p := d.peer
	search := d.ctx
	sent := time.Now()
	carrier := p.t.cfg.Carriers[a.Transport]
	p.t.spawn(func() {
		ctx, cancel := context.WithTimeout(search, a.Timeout)
		defer cancel()

		var conn *socket.TCP
		var err error
		switch {
		case carrier == QUIC:
			err = d.signal(ctx, to, a.Op)
		case a.Confirm > 0:
			err = d.confirm(ctx, to, a.Confirm)
		default:
			conn, err = p.t.meter.DialTCP(ctx, p.t.cfg.Network, to, &p.account)
		}

		var parked parkedConn
		p.event(search, func(now time.Time) {
			switch {
			case err == nil && a.Op == liveness.QueryKey:
				p.machine.Notified(now, a.Transport)
			case err == nil:
				if p.machine.Reached(now, a.Transport, sent) {
					d.endpoint.Promote(to)
					if conn != nil {
						parked = park(conn)
						d.probed = parked
					}
				}
			case a.Op == liveness.QueryKey: // A listener does not answer while it would refuse the key.
			case !isTimeout(err):
				d.failed(carrier, err)
			case a.Op == liveness.ProbeAll:
				d.failed(carrier, errNoAnswer)
			}
		})

		if parked != nil { // The tunnel's Close waits for this goroutine, and so for the reset.
			conn = parked.reclaim(search, p.t.cfg.DialTimeout)
		}
		if conn != nil {
			conn.Reset()
		}
	})
}

// signal sends a signal from a new port and waits for the listener's notification.
func (d *dialer) signal(ctx context.Context, to netip.AddrPort, op liveness.Op) error {
	udp, err := openUDP(d.peer, to, nil)
	if err != nil {
		return err
	}
	defer udp.Close()

	request := []byte{socket.Keepalive}
	if op == liveness.QueryKey {
		token := d.token(d.peer.t.Fingerprint())
		request = append([]byte{socket.KeyQuery}, token[:]...)
	}

	return udp.Exchange(ctx, to, request, []byte{socket.Notify})
}

// confirm opens a TCP connection, closes its own half, and waits for the listener to close the other.
// Unlike the answer to a SYN, that shows that the listener's process is running.
func (d *dialer) confirm(ctx context.Context, to netip.AddrPort, timeout time.Duration) error {
	p := d.peer
	conn, err := p.t.meter.DialTCP(ctx, p.t.cfg.Network, to, &p.account)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(p.ctx, conn.Reset)()

	if err := conn.CloseWrite(); err != nil {
		return err
	}

	conn.SetReadDeadline(time.Now().Add(timeout))
	_, err = conn.Read(make([]byte, 1))
	if err == io.EOF || isReset(err) {
		return nil
	}
	return err
}

// A parkedConn holds a probe's TCP connection, which a handshake may claim. It may be nil.
type parkedConn chan *socket.TCP

func park(conn *socket.TCP) parkedConn {
	p := make(parkedConn, 1)
	p <- conn
	return p
}

// take returns the connection, or nil if it is gone.
func (p parkedConn) take() *socket.TCP {
	select {
	case conn := <-p:
		return conn
	default:
		return nil
	}
}

// reclaim is like take, once ctx has ended or the timeout has passed.
func (p parkedConn) reclaim(ctx context.Context, timeout time.Duration) *socket.TCP {
	select {
	case <-ctx.Done():
	case <-time.After(timeout):
	}
	return p.take()
}
